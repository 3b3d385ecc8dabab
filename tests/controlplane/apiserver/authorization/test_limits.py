"""A permission reaches no further than it says, and ends with the object that gave it."""

import pytest

from podling.controlplane.apiserver.access_control import AccessControl
from podling.controlplane.apiserver.authorization.bootstrap_policy import policy
from podling.controlplane.apiserver.authorization.bootstrap_policy.rules import allow
from podling.controlplane.apiserver.authorization.impersonation import impersonate
from podling.controlplane.apiserver.authorization.node_authorizer import NodeAuthorizer
from podling.controlplane.apiserver.authorization.node_graph import NodeGraph
from podling.controlplane.apiserver.authorization.rbac import RbacAuthorizer, RbacIndex
from podling.controlplane.apiserver.hook import Hook
from podling.controlplane.apiserver.users import ANONYMOUS_USER, NODES, User, split_service_account
from podling.kube.objects import errors
from tests.controlplane.apiserver.authorization.attributes import attributes_of, user
from tests.controlplane.apiserver.authorization.rbac_objects import READ_PODS, binding, role
from tests.manifests import pod

CLAIMED = {"name": "v", "persistentVolumeClaim": {"claimName": "a"}}
POD = pod(
    "a", metadata={"namespace": "web"}, nodeName="n", serviceAccountName="a", volumes=[CLAIMED]
)


def rbac(*objects):
    index = RbacIndex()
    index.load(objects)
    return index


@pytest.mark.parametrize("verb", ["impersonate", "impersonate:serviceaccount"])
def test_the_namespace_of_the_impersonated_account_decides_and_not_that_of_the_request(verb):
    index = rbac(
        role("on", allow("impersonate-on:serviceaccount:list", "core", "pods")),
        binding("on", "ClusterRole/on", "User/ann"),
        role("as", allow(verb, "*", "*")),
        binding("as", "ClusterRole/as", "User/ann", namespace="web"),
    )

    def act(name, request):
        return impersonate(User(name), attributes_of("ann", request), RbacAuthorizer(index))

    assert act("system:serviceaccount:web:a", "list pods kube-system/")
    for name in ("system:serviceaccount:kube-system:a", "bob", "system:node:n"):
        with pytest.raises(errors.Forbidden):
            act(name, "list pods web/")


@pytest.mark.parametrize(("key", "reason"), [("", "empty string key"), ("a_b/c", "invalid key")])
def test_constrained_impersonation_refuses_a_malformed_extra_key(key, reason):
    rule = allow("impersonate:user-info impersonate-on:user-info:list", "*", "*")
    authorizer = RbacAuthorizer(rbac(role("r", rule), binding("b", "ClusterRole/r", "User/ann")))
    with pytest.raises(errors.Forbidden, match=reason):
        impersonate(User("bob", extra={key: ("v",)}), attributes_of("ann", "list pods"), authorizer)


def test_a_subject_of_an_unknown_kind_is_no_service_account():
    index = rbac(role("r", READ_PODS), binding("b", "ClusterRole/r", "Robot/web/a"))
    assert index.rules_for(user("system:serviceaccount:web:a"), "web") == ([], [])


def test_a_permission_ends_with_the_last_of_its_bindings():
    bindings = [binding(name, "ClusterRole/r", "User/ann") for name in "ab"]
    index = rbac(role("r", READ_PODS), *bindings)
    for each in bindings:
        assert RbacAuthorizer(index).authorize(attributes_of("ann", "list pods")).allowed
        index.remove(each)
    assert not RbacAuthorizer(index).authorize(attributes_of("ann", "list pods")).allowed


def test_the_default_roles_let_no_node_read_what_belongs_to_the_pods_of_others():
    authorizer = RbacAuthorizer(rbac(*policy.objects()))
    for resource in ("secrets", "configmaps", "pods", "persistentvolumeclaims"):
        for verb in ("get", "list", "watch"):
            request = attributes_of(user("system:node:n", NODES), f"{verb} {resource} web/a")
            assert not authorizer.authorize(request).allowed


def node_may(graph, request):
    attributes = attributes_of(user("system:node:n", NODES), request)
    return NodeAuthorizer(graph).authorize(attributes).allowed


@pytest.mark.parametrize(
    "refused",
    [
        "get configmaps web/a",
        "get resourceclaims.resource.k8s.io web/a",
        "get serviceaccounts/token web/a",
        "update leases.coordination.k8s.io kube-node-lease/other",
        "approve resourceslices.resource.k8s.io a",
        "get deployments.apps web/a",
    ],
)
def test_what_a_node_may_not_do(refused):
    graph = NodeGraph()
    graph.put(POD)
    assert not node_may(graph, refused)


def test_a_node_loses_a_secret_with_the_last_volume_that_needs_it():
    named = {"namespace": "web", "name": "a"}
    spec = {"claimRef": named, "csi": {"nodeStageSecretRef": named}}
    volumes = [{"kind": "PersistentVolume", "metadata": {"name": n}, "spec": spec} for n in "ab"]
    graph = NodeGraph()
    graph.load([POD, *volumes])
    for each in volumes:
        assert node_may(graph, "get secrets web/a")
        graph.remove(each)
    assert not node_may(graph, "get secrets web/a")
    assert not node_may(graph, "get persistentvolumes a")


def test_a_node_loses_what_a_new_list_of_the_objects_lacks():
    graph = NodeGraph()
    for objects in [POD], []:
        graph.load(objects)
        for request in ("get pods web/a", "create serviceaccounts/token web/a"):
            assert node_may(graph, request) == bool(objects)


@pytest.mark.parametrize("rest", ["web", "web:", "a.b:c", "web:a:b"])
def test_a_name_that_only_resembles_a_service_account_s_is_none(rest):
    assert split_service_account(f"system:serviceaccount:{rest}") is None
    assert split_service_account("web:a") is None


@pytest.mark.parametrize(("who", "reads"), [(ANONYMOUS_USER, []), (user("ann"), ["store"])])
async def test_a_denial_is_reported_and_only_a_known_user_s_reads_the_store(who, reads):
    seen = []

    async def catch_up():
        seen.append("store")

    observer = Hook()
    observer.attach(lambda _, allowed: seen.append(allowed))
    with pytest.raises(errors.Forbidden):
        await AccessControl(catch_up, observer).authorize(attributes_of(who, "list pods"))
    assert seen == [*reads, False]
