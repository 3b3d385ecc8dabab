import pytest

from podling.controlplane.apiserver.authorization import reconciliation
from podling.controlplane.apiserver.authorization.bootstrap_policy import policy
from podling.controlplane.apiserver.authorization.rbac import RbacAuthorizer, RbacIndex, RoleRef
from podling.controlplane.apiserver.users import User
from podling.kube.objects import meta
from podling.kube.objects.cluster_roles import aggregated_rules
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.authorization.attributes import attributes_of, user
from tests.controlplane.apiserver.authorization.rbac_objects import binding


def aggregated(objects: list[Object]) -> list[Object]:
    """As the control loop leaves them: it runs until nothing changes any more."""
    roles = {meta.name(obj): obj for obj in objects if obj["kind"] == "ClusterRole"}
    changed = True
    while changed:
        changed = False
        for name, role in roles.items():
            rules = aggregated_rules(role, roles.values())
            if rules is not None and rules != role.get("rules"):
                roles[name] = {**role, "rules": rules}
                changed = True
    return [*roles.values(), *(obj for obj in objects if obj["kind"] != "ClusterRole")]


INDEX = RbacIndex()
INDEX.load(
    [
        *aggregated(list(policy.objects())),
        binding("ann", "ClusterRole/admin", "User/ann", namespace="web"),
        binding("ed", "ClusterRole/edit", "User/ed", namespace="web"),
        binding("vic", "ClusterRole/view", "User/vic", namespace="web"),
    ]
)
AUTHORIZER = RbacAuthorizer(INDEX)
ANONYMOUS = User("system:anonymous", ("system:unauthenticated",))


def test_names_are_unique_and_every_binding_finds_its_role() -> None:
    objects = list(policy.objects())
    names = [(obj["kind"], meta.namespace(obj), meta.name(obj)) for obj in objects]
    assert len(set(names)) == len(names)
    for obj in objects:
        if "roleRef" in obj:
            assert INDEX.role(RoleRef.of(obj)).rules


def test_a_new_cluster_begins_with_its_roles_aggregated() -> None:
    def by_name(objects: list[Object]) -> dict[tuple[str, str, str], Object]:
        return {(obj["kind"], meta.namespace(obj), meta.name(obj)): obj for obj in objects}

    assert by_name(policy.for_new_cluster()) == by_name(aggregated(list(policy.objects())))


def test_reconciling_twice_changes_nothing() -> None:
    for obj in aggregated(list(policy.objects())):
        expected = next(
            other
            for other in policy.objects()
            if (other["kind"], other["metadata"]) == (obj["kind"], obj["metadata"])
        )
        assert reconciliation.reconcile(obj, expected) is None


@pytest.mark.parametrize(
    ("who", "allowed", "refused"),
    [
        (
            user("system:node:n", "system:nodes"),
            [
                "watch endpointslices.discovery.k8s.io",
                "watch namespaces",
                "watch httproutes.gateway.networking.k8s.io",
                "watch networkpolicies.networking.k8s.io",
            ],
            ["list pods", "list secrets", "update ingresses.networking.k8s.io web/a"],
        ),
        (user("podling:hollow-nodes"), ["create nodes"], ["create deployments.apps web/"]),
        (
            user("podling:traffic-controller"),
            [
                "watch secrets",
                "create services web/",
                "patch ingresses/status.networking.k8s.io web/a",
                "create gatewayclasses.gateway.networking.k8s.io",
                "update certificatesigningrequests/approval.certificates.k8s.io a",
                "create rolebindings.rbac.authorization.k8s.io web/",
                "bind clusterroles.rbac.authorization.k8s.io podling:pod-directory",
            ],
            ["create pods web/", "bind clusterroles.rbac.authorization.k8s.io cluster-admin"],
        ),
        (ANONYMOUS, ["get configmaps kube-public/cluster-info"], ["get configmaps kube-public/a"]),
        (
            ANONYMOUS,
            ["get /healthz", "get /livez", "get /version"],
            ["get /api", "get /metrics", "get /healthz/store", "get pods web/a"],
        ),
        (
            user("somebody"),
            [
                "get /apis/apps/v1",
                "get /openapi/v3",
                "create selfsubjectaccessreviews.authorization.k8s.io",
                "create selfsubjectrulesreviews.authorization.k8s.io",
                "create selfsubjectreviews.authentication.k8s.io",
            ],
            ["get pods web/a", "create subjectaccessreviews.authorization.k8s.io"],
        ),
        (
            user("vic"),
            ["list pods web/", "get deployments/scale.apps web/a", "get pods/log web/a"],
            ["get secrets web/s", "create pods web/", "get pods/exec web/a", "list pods"],
        ),
        (
            user("ed"),
            [
                "list pods web/",
                "get secrets web/s",
                "create pods/exec web/a",
                "patch jobs.batch web/a",
            ],
            ["create roles.rbac.authorization.k8s.io web/", "update resourcequotas web/q"],
        ),
        (
            user("ann"),
            ["get secrets web/s", "create roles.rbac.authorization.k8s.io web/"],
            ["get secrets other/s", "update resourcequotas web/q", "delete namespaces web/web"],
        ),
        (
            user("system:kube-scheduler"),
            [
                "list pods",
                "create pods/binding web/a",
                "patch pods/status web/a",
                "create events web/",
                "create leases.coordination.k8s.io kube-system/",
                "update leases.coordination.k8s.io kube-system/kube-scheduler",
            ],
            ["create pods web/", "update leases.coordination.k8s.io default/other"],
        ),
        (
            user("system:kube-controller-manager"),
            [
                "create pods web/",
                "update namespaces/finalize web/web",
                "delete secrets web/s",
                "create replicasets.apps web/",
                "create configmaps web/",
                "create endpointslices.discovery.k8s.io web/",
                "update leases.coordination.k8s.io kube-system/kube-controller-manager",
            ],
            ["create deployments.apps web/", "create clusterroles.rbac.authorization.k8s.io"],
        ),
        (
            user("system:serviceaccount:kube-system:job-controller"),
            ["create pods web/", "update jobs/status.batch web/a"],
            ["create configmaps web/", "get secrets web/s"],
        ),
        (
            user("system:node:n1", "system:nodes"),
            ["watch endpointslices.discovery.k8s.io", "watch services"],
            ["get secrets web/s", "list pods"],
        ),
    ],
)
def test_what_the_default_roles_give(who: User, allowed: list[str], refused: list[str]) -> None:
    may = {
        text: AUTHORIZER.authorize(attributes_of(who, text)).allowed
        for text in [*allowed, *refused]
    }
    assert may == dict.fromkeys(allowed, True) | dict.fromkeys(refused, False)
