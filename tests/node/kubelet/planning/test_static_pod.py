"""The pod that a manifest becomes, and its mirror."""

from podling.node.kubelet.planning import static_pod

SPEC = {
    "containers": [{"name": "a"}],
    "initContainers": [{"name": "b"}],
    "tolerations": [{"key": "k"}],
}
MANIFEST = {
    "metadata": {"name": "p", "labels": {"a": "b"}, "annotations": {"c": "d"}},
    "spec": SPEC,
}


def test_a_static_pod_and_its_mirror_have_upstream_s_marks() -> None:
    pod = static_pod.from_manifest(MANIFEST, "n")
    uid, path = pod["metadata"]["uid"], {"terminationMessagePath": "/dev/termination-log"}
    names = {"name": "p-n", "namespace": "default", "labels": {"a": "b"}}
    notes = {"c": "d", "kubernetes.io/config.source": "file", "kubernetes.io/config.hash": uid}
    assert pod == {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": names | {"uid": uid, "annotations": notes},
        "spec": {
            "nodeName": "n",
            "containers": [path | {"name": "a"}],
            "initContainers": [path | {"name": "b"}],
            "tolerations": [{"key": "k"}, {"operator": "Exists", "effect": "NoExecute"}],
        },
    }
    node = {"name": "n", "uid": "u"}
    assert static_pod.mirror_of(pod, {"metadata": node})["metadata"] == names | {
        "annotations": notes | {"kubernetes.io/config.mirror": uid},
        "ownerReferences": [node | {"apiVersion": "v1", "kind": "Node", "controller": True}],
    }
    assert len(uid) == 32
    assert static_pod.from_manifest(dict(reversed(MANIFEST.items())), "n") == pod
    assert static_pod.from_manifest(MANIFEST, "o")["metadata"]["uid"] != uid
