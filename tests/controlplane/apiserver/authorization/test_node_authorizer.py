from functools import partial
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from podling.controlplane.apiserver.authorization.node_authorizer import NodeAuthorizer
from podling.controlplane.apiserver.authorization.node_graph import NodeGraph
from podling.controlplane.apiserver.authorization.pod_references import (
    Reference,
    first_api_object,
    references,
)
from podling.kube.objects.meta import MIRROR, Object
from tests import manifests
from tests.controlplane.apiserver.authorization.attributes import attributes_of, user

NODE = user("system:node:n1", "system:nodes")


pod = partial(manifests.pod, namespace="web")


def volume(name: str, claim: str, **source: Any) -> Object:
    namespace, claim_name = claim.split("/")
    return {
        "kind": "PersistentVolume",
        "metadata": {"name": name},
        "spec": {"claimRef": {"namespace": namespace, "name": claim_name}, **source},
    }


EVERY_REFERENCE: dict[str, Any] = {
    "serviceAccountName": "account",
    "imagePullSecrets": [{"name": "pull"}],
    "initContainers": [{"env": [{"valueFrom": {"secretKeyRef": {"name": "env", "key": "k"}}}]}],
    "containers": [
        {"envFrom": [{"secretRef": {"name": "env-from"}}, {"configMapRef": {"name": "env-from"}}]},
        {"env": [{"valueFrom": {"configMapKeyRef": {"name": "env"}}}, {"value": "plain"}]},
    ],
    "ephemeralContainers": [{"envFrom": [{"secretRef": {"name": "debug"}}]}],
    "volumes": [
        {"secret": {"secretName": "volume"}},
        {"configMap": {"name": "volume"}},
        {"projected": {"sources": [{"secret": {"name": "projected"}}]}},
        {"projected": {"sources": [{"configMap": {"name": "projected"}}]}},
        {"csi": {"nodePublishSecretRef": {"name": "publish"}}},
        {"rbd": {"secretRef": {"name": "rbd"}}},
        {"persistentVolumeClaim": {"claimName": "claim"}},
        {"name": "scratch", "ephemeral": {"volumeClaimTemplate": {}}},
    ],
    "resourceClaims": [
        {"name": "own", "resourceClaimName": "device"},
        {"name": "made", "resourceClaimTemplateName": "template"},
    ],
}

GRAPH = NodeGraph()
GRAPH.load(
    [
        pod("mine", nodeName="n1", **EVERY_REFERENCE)
        | {"status": {"resourceClaimStatuses": [{"name": "made", "resourceClaimName": "d-1"}]}},
        pod("others", nodeName="n2", volumes=[{"secret": {"secretName": "others"}}]),
        pod("waiting", nodeName="", volumes=[{"secret": {"secretName": "waiting"}}]),
        volume(
            "pv",
            "web/claim",
            csi={
                "nodeStageSecretRef": {"name": "stage", "namespace": "vault"},
                "controllerPublishSecretRef": {"name": "controllers", "namespace": "vault"},
            },
        ),
        volume("others", "web/other-claim"),
        {"kind": "VolumeAttachment", "metadata": {"name": "mine"}, "spec": {"nodeName": "n1"}},
        {"kind": "VolumeAttachment", "metadata": {"name": "others"}, "spec": {"nodeName": "n2"}},
        {"kind": "ResourceSlice", "metadata": {"name": "mine"}, "spec": {"nodeName": "n1"}},
    ]
)
AUTHORIZER = NodeAuthorizer(GRAPH)


@pytest.mark.parametrize(
    "text",
    [
        *(f"get secrets web/{name}" for name in ("pull", "env", "env-from", "debug")),
        *(f"get secrets web/{name}" for name in ("volume", "projected", "publish", "rbd")),
        *(f"watch configmaps web/{name}" for name in ("env", "env-from", "volume", "projected")),
        "get secrets vault/stage",
        "get serviceaccounts web/account",
        "create serviceaccounts/token web/account",
        "get persistentvolumeclaims web/claim",
        "get persistentvolumeclaims web/mine-scratch",
        "patch persistentvolumeclaims/status web/claim",
        "get persistentvolumes pv",
        "get resourceclaims.resource.k8s.io web/device",
        "get resourceclaims.resource.k8s.io web/d-1",
        "get volumeattachments.storage.k8s.io mine",
        "update resourceslices.resource.k8s.io mine",
        "get pods web/mine",
        "watch pods web/mine",
        "create pods web/",
        "patch pods/status web/others",
        "create pods/eviction web/mine",
        "get nodes n1",
        "watch nodes n1",
        "create nodes",
        "patch nodes/status n1",
        "update leases.coordination.k8s.io kube-node-lease/n1",
        "create leases.coordination.k8s.io kube-node-lease/",
        "get csinodes.storage.k8s.io n1",
        "list services",
        "create events web/",
        "watch runtimeclasses.node.k8s.io",
        "create podcertificaterequests.certificates.k8s.io web/",
    ],
)
def test_a_node_reaches_what_its_pods_need(text: str) -> None:
    assert AUTHORIZER.authorize(attributes_of(NODE, text)).allowed


UNRELATED = "no relationship found between node 'n1' and this object"


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("get secrets web/others", UNRELATED),
        ("get secrets web/waiting", UNRELATED),
        ("get secrets other/pull", UNRELATED),
        ("get secrets vault/controllers", UNRELATED),
        ("get configmaps web/pull", UNRELATED),
        ("list secrets web/", "No Object name found"),
        ("list secrets", "can only read namespaced object of this type"),
        ("update secrets web/pull", "can only read resources of this type"),
        ("get secrets/part web/pull", "cannot read subresource"),
        ("list persistentvolumeclaims web/", "can only get individual resources of this type"),
        ("get persistentvolumes others", UNRELATED),
        ("get persistentvolumes/status pv", "cannot get subresource"),
        ("get persistentvolumeclaims/status web/claim", "can only get/update/patch this type"),
        ("get volumeattachments.storage.k8s.io others", UNRELATED),
        ("create serviceaccounts/token web/other", UNRELATED),
        ("create serviceaccounts web/", "can only create tokens for individual service accounts"),
        (
            "create serviceaccounts web/account",
            "can only create token subresource of serviceaccount",
        ),
        ("get pods web/others", UNRELATED),
        ("list pods", "can only list/watch pods with spec.nodeName field selector"),
        ("patch pods web/mine", ""),
        ("create pods/binding web/mine", ""),
        ("get nodes n2", "node 'n1' cannot read 'n2', only its own Node object"),
        ("list nodes", "node 'n1' cannot read all nodes, only its own Node object"),
        ("delete nodes n1", ""),
        (
            "update leases.coordination.k8s.io kube-node-lease/n2",
            "can only access node lease with the same name as the requesting node",
        ),
        (
            "get leases.coordination.k8s.io kube-system/n1",
            'can only access leases in the "kube-node-lease" system namespace',
        ),
        (
            "list leases.coordination.k8s.io kube-node-lease/",
            "can only get, create, update, patch, or delete a node lease",
        ),
        (
            "delete csinodes.storage.k8s.io n2",
            "can only access CSINode with the same name as the requesting node",
        ),
        (
            "list resourceslices.resource.k8s.io",
            "can only list/watch/deletecollection resourceslices with nodeName field selector",
        ),
        (
            "delete podcertificaterequests.certificates.k8s.io web/r",
            "nodes may not delete podcertificaterequests",
        ),
        ("get deployments.apps web/d", ""),
        ("get /metrics", ""),
    ],
)
def test_a_node_reaches_nothing_else(text: str, reason: str) -> None:
    decision = AUTHORIZER.authorize(attributes_of(NODE, text))
    assert (decision.allowed, decision.reason) == (False, reason)


@pytest.mark.parametrize(
    ("selector", "allowed"),
    [("spec.nodeName=n1", True), ("spec.nodeName=n2", False), ("spec.nodeName!=n1", False)],
)
def test_collections_are_read_for_one_node(selector: str, allowed: bool) -> None:
    for resource in ("pods", "resourceslices.resource.k8s.io"):
        requested = attributes_of(NODE, f"list {resource}", selector)
        assert AUTHORIZER.authorize(requested).allowed is allowed


def test_others_are_none_of_its_business() -> None:
    assert AUTHORIZER.authorize(attributes_of("ann", "list services")).reason == ""
    nameless = user("somebody", "system:nodes")
    decision = AUTHORIZER.authorize(attributes_of(nameless, "list services"))
    assert (decision.allowed, decision.reason) == (False, 'unknown node for user "somebody"')


def test_access_follows_the_pods() -> None:
    graph = NodeGraph()
    authorizer = NodeAuthorizer(graph)
    secret = {"volumes": [{"secret": {"secretName": "s"}}]}

    def may(text: str = "get secrets web/s") -> bool:
        return authorizer.authorize(attributes_of(NODE, text)).allowed

    graph.put(pod("a", nodeName="", **secret))
    assert not may()
    graph.put(pod("a", nodeName="n1", **secret))
    graph.put(pod("b", nodeName="n1", **secret))
    graph.remove(pod("a", nodeName="n1"))
    assert may()
    graph.put(pod("b", nodeName="n1"))
    assert not may()
    graph.put(volume("pv", "web/c", iscsi={"secretRef": {"name": "s"}}))
    graph.put(pod("b", nodeName="n1", volumes=[{"persistentVolumeClaim": {"claimName": "c"}}]))
    assert may() and may("get persistentvolumes pv")
    graph.put(volume("pv", "web/other"))
    assert not may() and not may("get persistentvolumes pv")
    graph.remove(volume("pv", "web/other"))
    graph.remove(volume("pv", "web/other"))


def test_mirror_pods_give_no_access() -> None:
    graph = NodeGraph()
    mirror = pod("static", nodeName="n1", volumes=[{"secret": {"secretName": "s"}}])
    mirror["metadata"]["annotations"] = {MIRROR: "hash"}
    graph.put(mirror)
    authorizer = NodeAuthorizer(graph)
    assert not authorizer.authorize(attributes_of(NODE, "get secrets web/s")).allowed
    assert authorizer.authorize(attributes_of(NODE, "get pods web/static")).allowed


VOLUMES = st.lists(
    st.sampled_from(
        [{"secret": {"secretName": "s"}}, {"persistentVolumeClaim": {"claimName": "c"}}]
    ),
    max_size=2,
)
OBJECT = st.one_of(
    st.builds(
        lambda name, node, volumes: pod(name, nodeName=node, volumes=volumes),
        st.sampled_from("ab"),
        st.sampled_from(["", "n1", "n2"]),
        VOLUMES,
    ),
    st.builds(
        lambda name, claim, secret: volume(name, f"web/{claim}", rbd={"secretRef": secret}),
        st.sampled_from("vw"),
        st.sampled_from("cd"),
        st.sampled_from([{"name": "s"}, {}]),
    ),
)


@given(st.lists(st.tuples(st.booleans(), OBJECT), max_size=12))
def test_a_graph_that_followed_every_event_is_as_good_as_new(
    events: list[tuple[bool, Object]],
) -> None:
    followed, left = NodeGraph(), dict[tuple[str, str], Object]()
    for removed, obj in events:
        key = (obj["kind"], obj["metadata"]["name"])
        if removed:
            followed.remove(obj)
            left.pop(key, None)
        else:
            followed.put(obj)
            left[key] = obj
    new = NodeGraph()
    new.load(left.values())
    for text in ("secrets web s", "persistentvolumeclaims web c", "pods web a"):
        reference = Reference(*text.split(" "))
        assert followed.relates("n1", reference) == new.relates("n1", reference)
    for name in "vw":
        reference = Reference("persistentvolumes", "", name)
        assert followed.relates("n1", reference) == new.relates("n1", reference)


VERBS = ("get", "list", "watch", "create", "update", "patch", "delete", "deletecollection")
OF_A_NODE = {
    "VolumeAttachment": "volumeattachments.storage.k8s.io",
    "ResourceSlice": "resourceslices.resource.k8s.io",
    "PodCertificateRequest": "podcertificaterequests.certificates.k8s.io",
}


def of_node(kind: str, node: str) -> Object:
    return {"kind": kind, "metadata": {"name": node}, "spec": {"nodeName": node}}


def verbs_on(graph: NodeGraph, target: str, selector: str = "") -> str:
    authorizer = NodeAuthorizer(graph)
    requests = (attributes_of(NODE, f"{verb} {target}", selector) for verb in VERBS)
    return " ".join(each.verb for each in requests if authorizer.authorize(each).allowed)


@pytest.mark.parametrize(
    ("target", "verbs"),
    [
        ("secrets web/pull", "get list watch"),
        ("serviceaccounts web/account", "get"),
        ("serviceaccounts web/other", ""),
        ("serviceaccounts/token web/account", "create"),
        ("persistentvolumeclaims web/claim", "get"),
        ("persistentvolumeclaims/status web/claim", "update patch"),
        ("persistentvolumeclaims/status web/other", ""),
        ("pods web/mine", "get list watch create delete"),
        ("pods web/others", "create delete"),
        ("pods/status web/mine", "update patch"),
        ("pods/eviction web/mine", "create"),
        ("pods/exec web/mine", ""),
        ("nodes n1", "get list watch create update patch"),
        ("nodes n2", "create update patch"),
        ("nodes/status n1", "update patch"),
        ("nodes/proxy n1", ""),
        ("leases.coordination.k8s.io kube-node-lease/n1", "get create update patch delete"),
        ("csinodes.storage.k8s.io n1", "get create update patch delete"),
        ("csinodes.storage.k8s.io n2", "create"),
        ("csinodes/status.storage.k8s.io n1", ""),
        ("volumeattachments.storage.k8s.io n1", "get"),
        ("volumeattachments.storage.k8s.io n2", ""),
        ("resourceslices.resource.k8s.io n1", "get create update patch delete"),
        ("resourceslices.resource.k8s.io n2", "create"),
        ("resourceslices/status.resource.k8s.io n1", ""),
        ("podcertificaterequests.certificates.k8s.io n1", "get create"),
        ("podcertificaterequests.certificates.k8s.io n2", "create"),
        ("podcertificaterequests/status.certificates.k8s.io n1", ""),
    ],
)
def test_a_node_has_exactly_these_verbs(target: str, verbs: str) -> None:
    graph = NodeGraph()
    graph.load(of_node(kind, node) for kind in OF_A_NODE for node in ("n1", "n2"))
    graph.put(pod("mine", nodeName="n1", **EVERY_REFERENCE))
    graph.put(pod("others", nodeName="n2"))
    assert verbs_on(graph, target) == verbs


@pytest.mark.parametrize(
    ("target", "verbs"),
    [
        ("pods web/others", "list watch create delete"),
        (OF_A_NODE["ResourceSlice"], "list watch create deletecollection"),
        (OF_A_NODE["PodCertificateRequest"], "list watch create"),
    ],
)
def test_a_selector_of_its_own_name_opens_only_collections(target: str, verbs: str) -> None:
    assert verbs_on(NodeGraph(), target, "spec.nodeName=n1") == verbs
    assert "list" not in verbs_on(NodeGraph(), target, "spec.nodeName=n2")


@pytest.mark.parametrize("kind", OF_A_NODE)
def test_access_ends_with_an_object_that_names_the_node(kind: str) -> None:
    graph = NodeGraph()
    graph.put(of_node(kind, "n1"))
    graph.remove(of_node(kind, "n1"))
    assert not graph.relates("n1", Reference(OF_A_NODE[kind], "", "n1"))


def test_a_volume_that_names_another_secret_gives_up_the_first() -> None:
    graph = NodeGraph()
    graph.put(pod("a", nodeName="n1", volumes=[{"persistentVolumeClaim": {"claimName": "c"}}]))
    graph.put({"kind": "PersistentVolume", "metadata": {"name": "unbound"}, "spec": {}})
    for name in "old", "new":
        graph.put(volume("pv", "web/c", azureFile={"secretNamespace": "vault", "secretName": name}))
    assert verbs_on(graph, "secrets vault/old") == verbs_on(graph, "secrets web/new") == ""
    assert verbs_on(graph, "secrets vault/new") == "get list watch"


def test_each_reference_of_a_pod_is_found() -> None:
    made = {"resourceClaimStatuses": [{"name": "made", "resourceClaimName": "d-1"}]}
    found = references(pod("mine", nodeName="n1", **EVERY_REFERENCE) | {"status": made})
    names = {
        "serviceaccounts": "account",
        "secrets": "pull env env-from debug volume projected publish rbd",
        "configmaps": "env env-from volume projected",
        "persistentvolumeclaims": "claim mine-scratch",
        "resourceclaims.resource.k8s.io": "device d-1",
    }
    assert found == {(kind, "web", name) for kind in names for name in names[kind].split()}


@pytest.mark.parametrize(
    ("spec", "kind"),
    [
        ({"volumes": [{"emptyDir": {}}, {"projected": {"sources": [{"downwardAPI": {}}]}}]}, ""),
        ({"serviceAccountName": "a"}, "serviceaccounts"),
        ({"volumes": [{"azureFile": {"secretName": "a"}}]}, "secrets"),
        ({"volumes": [{"configMap": {"name": "a"}}]}, "configmaps"),
        ({"resourceClaims": [{"name": "a"}]}, "resourceclaims"),
        ({"volumes": [{"csi": {}}]}, "csidrivers"),
        ({"volumes": [{"glusterfs": {}}]}, "endpoints"),
        ({"volumes": [{"persistentVolumeClaim": {}}]}, "persistentvolumeclaims"),
        ({"volumes": [{"ephemeral": {}}]}, "persistentvolumeclaims"),
        *(
            ({"volumes": [{"projected": {"sources": [{source: {}}]}}]}, kind)
            for source, kind in [
                ("serviceAccountToken", "serviceaccounts"),
                ("clusterTrustBundle", "clustertrustbundles"),
                ("podCertificate", "podcertificates"),
            ]
        ),
    ],
)
def test_whatever_a_mirror_pod_may_not_refer_to_is_named(spec: Object, kind: str) -> None:
    assert first_api_object(pod("static", nodeName="n1", **spec)).partition(" ")[0] == kind
