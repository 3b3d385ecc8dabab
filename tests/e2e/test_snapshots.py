"""Snapshots, in memory and on a cluster of processes."""

import json

import pytest

from podling.kube import kinds
from podling.kube.objects import errors, meta
from tests.e2e.shell import Shell
from tests.e2e.simulated_objects import CRD, GREETING, config_map

pytestmark = [pytest.mark.ci, pytest.mark.e2e]

SLEEPER = {"name": "app", "image": "busybox", "command": ["sleep", "1000"]}
CLAIM = config_map(name="data") | {
    "kind": "PersistentVolumeClaim",
    "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}},
}
WRITER = config_map(name="writer") | {
    "kind": "Pod",
    "spec": {
        "terminationGracePeriodSeconds": 0,
        "containers": [SLEEPER | {"volumeMounts": [{"name": "data", "mountPath": "/data"}]}],
        "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}],
    },
}
REFUSE_ALL = """
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: gone}
webhooks:
  - name: gone.example.com
    admissionReviewVersions: [v1]
    sideEffects: None
    clientConfig: {service: {name: gone, namespace: default}}
    rules: [{apiGroups: ["*"], apiVersions: ["*"], operations: ["*"], resources: ["*"]}]
"""


@pytest.fixture(scope="module")
def processes(podling_clusters):
    with podling_clusters.fresh(replicas=3, nodes=1) as cluster:
        cluster.snapshot("new")
        yield cluster


@pytest.fixture(params=["in memory", pytest.param("processes", marks=pytest.mark.release)])
def cluster(request):
    if request.param == "in memory":
        return request.getfixturevalue("podling_api")
    request.getfixturevalue("processes").restore("new")
    return request.getfixturevalue("processes")


def deployment(replicas):
    labels = {"app": "web"}
    pod = {"metadata": {"labels": labels}, "spec": {"containers": [SLEEPER]}}
    spec = {"replicas": replicas, "selector": {"matchLabels": labels}, "template": pod}
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "web"},
        "spec": spec,
    }


def service(name, **spec):
    ports = [{"port": 80, **spec.pop("port", {})}]
    return config_map(name=name) | {
        "kind": "Service",
        "spec": {"type": "NodePort", "ports": ports, **spec},
    }


def names(cluster, kind):
    return sorted(map(meta.name, cluster.get_all(kind)))


def ready(cluster, count):
    def has_only_that_many(deployment):
        pods = cluster.get_all("pods")
        return deployment["status"]["readyReplicas"] == len(pods) == count

    cluster.wait_for("deploy/web", has_only_that_many, timeout=90)


def test_a_running_watch_sees_the_difference_at_rising_revisions(cluster):
    cluster.apply(*(config_map(name=name) for name in ("changed", "deleted", "same")))
    cluster.snapshot()
    cluster.patch("cm/changed", {"data": {"color": "red"}})
    cluster.delete("cm/deleted")
    since = meta.resource_version(cluster.apply(config_map(name="created"))[0])
    watch = cluster.api.connect()
    watch.request("GET", f"{kinds.CONFIG_MAP.path('default')}?watch=1&resourceVersion={since}")
    stream = watch.getresponse()
    cluster.restore()
    cluster.apply(config_map(name="later"))
    events = [json.loads(stream.readline()) for _ in range(4)]
    watch.close()
    assert {(each["type"], meta.name(each["object"])) for each in events} == {
        ("MODIFIED", "changed"), ("DELETED", "created"), ("ADDED", "deleted"), ("ADDED", "later"),
    }  # fmt: skip
    revisions = [int(since), *(int(meta.resource_version(each["object"])) for each in events)]
    assert revisions == sorted(set(revisions))
    assert "data" not in cluster.get("cm/changed")


def test_crds_finalizers_and_webhooks_do_not_get_in_the_way(cluster):
    cluster.snapshot("empty")
    held = GREETING | {"metadata": {"name": "ada", "finalizers": ["example.com/never"]}}
    cluster.apply(CRD, held, config_map(name="other") | {"kind": "Namespace"})
    cluster.snapshot("installed")
    cluster.delete("greeting/ada")
    cluster.apply(REFUSE_ALL)
    cluster.restore("installed")
    assert not meta.is_deleting(cluster.get("greeting/ada"))
    for _ in range(2):
        cluster.restore("empty")
        assert names(cluster, "crds") == [] and "other" not in names(cluster, "namespaces")
        assert cluster.get_all("serviceaccounts", namespace="other") == []
        with pytest.raises(errors.NotFound):
            cluster.api.request("GET", "/apis/example.com/v1/greetings")
        cluster.restore("installed")
        assert names(cluster, "greetings") == ["ada"]
        cluster.apply(GREETING | {"metadata": {"name": "bob"}})


def test_addresses_and_node_ports_return_to_their_owners(cluster):
    first = cluster.apply(service("first"))[0]["spec"]
    cluster.snapshot()
    same = {"clusterIP": first["clusterIP"], "port": {"nodePort": first["ports"][0]["nodePort"]}}
    cluster.delete("service/first")
    other = cluster.apply(service("second", **same), service("third"))[1]["spec"]
    cluster.restore()
    assert cluster.get("service/first")["spec"] == first
    for taken in ({"clusterIP": same["clusterIP"]}, {"port": same["port"]}):
        with pytest.raises(errors.Invalid, match="allocated"):
            cluster.apply(service("second", **taken))
    port = {"nodePort": other["ports"][0]["nodePort"]}
    cluster.apply(service("fourth", clusterIP=other["clusterIP"], port=port))


def test_a_pod_keeps_running_if_it_can_and_starts_again_if_not(cluster):
    spec = {"terminationGracePeriodSeconds": 0, "containers": [SLEEPER]}
    pods = [config_map(name=name) | {"kind": "Pod", "spec": spec} for name in ("kept", "deleted")]
    cluster.apply(*pods)
    kept, deleted = (cluster.wait_for(f"pod/{name}", "Ready") for name in ("kept", "deleted"))
    cluster.snapshot()
    cluster.patch("pod/kept", {"metadata": {"labels": {"changed": "yes"}}})
    cluster.delete("pod/deleted")
    cluster.wait_for_deletion("pod/deleted")
    cluster.restore()
    still = cluster.get("pod/kept")
    assert (meta.uid(still), meta.labels(still)) == (meta.uid(kept), meta.labels(kept))
    assert still["status"]["containerStatuses"] == kept["status"]["containerStatuses"]
    assert meta.uid(cluster.wait_for("pod/deleted", "Ready")) != meta.uid(deleted)


def test_a_deployment_returns_to_its_size_with_its_replica_set_and_running_pods(cluster):
    cluster.apply(deployment(2))
    ready(cluster, 2)
    [before], pods = cluster.get_all("replicasets"), set(map(meta.uid, cluster.get_all("pods")))
    cluster.snapshot()
    cluster.apply(deployment(4))
    ready(cluster, 4)
    cluster.restore()
    ready(cluster, 2)
    assert set(map(meta.uid, cluster.get_all("pods"))) == pods
    for _ in range(2):  # The garbage collector has learned that the owners are gone.
        cluster.delete("deploy/web")
        cluster.wait_for_deletion(f"replicaset/{meta.name(before)}")
        cluster.restore()
        ready(cluster, 2)
        assert names(cluster, "replicasets") == [meta.name(before)]


def test_a_deleted_volume_comes_back_and_a_newer_one_is_reclaimed(cluster):
    cluster.snapshot("empty")
    cluster.apply(CLAIM, WRITER)
    cluster.wait_for("pod/writer", "Ready")
    [volume] = names(cluster, "pv")
    cluster.snapshot("bound")
    cluster.restore("empty")
    cluster.wait_for_deletion(f"pv/{volume}")
    cluster.restore("bound")
    cluster.wait_for("pod/writer", "Ready")
    assert cluster.get("pvc/data")["spec"]["volumeName"] == volume


def test_nodes_stay_ready_but_lose_their_taints(cluster):
    node = f"node/{names(cluster, 'nodes')[0]}"
    cluster.snapshot()
    cluster.patch(node, {"spec": {"taints": [{"key": "test", "effect": "NoSchedule"}]}})
    cluster.restore()
    assert "taints" not in cluster.wait_for(node, "Ready")["spec"]


def test_the_command_does_not_delete_a_claim_unasked(podling_clusters):
    with podling_clusters.fresh(replicas=1, nodes=0) as cluster:
        podling = Shell(cluster.launcher.layout.root)
        cluster.apply(config_map(name="key") | {"kind": "Secret", "stringData": {"a": "b"}})
        assert "objects as clean" in podling("snapshot", "save", "clean")
        assert b"Secret" not in (cluster.launcher.layout.snapshots / "clean.snapshot").read_bytes()
        cluster.apply(CLAIM)
        assert "default/data; to allow" in podling("snapshot", "restore", "clean", fails=True)
        assert names(cluster, "pvc") == ["data"]
        podling("snapshot", "restore", "clean", "--yes")
        assert names(cluster, "pvc") == []
        podling("snapshot", "delete", "clean")
        assert "clean" not in podling("snapshot", "list")


@pytest.mark.parametrize("name", ["../up", ".hidden", "a b", "x" * 101])
def test_a_name_must_be_plain(podling_api, name):
    with pytest.raises(errors.BadRequest, match="cannot name a snapshot"):
        podling_api.snapshot(name)
    with pytest.raises(errors.NotFound, match="the cluster has: none"):
        podling_api.restore(name)


def test_the_deletion_of_a_crd_ends_when_the_crd_is_restored(cluster):
    held = GREETING | {"metadata": {"name": "held", "finalizers": ["example.com/never"]}}
    cluster.apply(CRD, GREETING, held)
    cluster.snapshot()
    cluster.delete("crd/greetings.example.com")
    cluster.wait_for_deletion("greeting/ada")
    cluster.restore()
    cluster.wait_until_quiet()
    assert [meta.is_deleting(each) for each in cluster.get_all("greetings")] == [False, False]


@pytest.mark.parametrize("requests_between", [0, 2, 6])
@pytest.mark.parametrize("owner", ["namespace/shop", "secret/owner"])
def test_a_deletion_under_way_spares_what_is_restored(cluster, owner, requests_between):
    def contents():
        return cluster.get_all("configmaps", namespace="shop")

    cluster.apply(config_map(name="shop") | {"kind": "Namespace"})
    [secret] = cluster.apply(config_map(name="owner", namespace="shop") | {"kind": "Secret"})
    owners = [{"apiVersion": "v1", "kind": "Secret", "name": "owner", "uid": meta.uid(secret)}]
    owned = (config_map(name=f"a{n}", ownerReferences=owners) for n in range(20))
    cluster.apply(*owned, service("web"), CLAIM, namespace="shop")
    cluster.snapshot()
    before = list(map(meta.uid, contents()))
    cluster.delete(owner, namespace="shop")
    for _ in range(requests_between):
        cluster.api.request("GET", "/livez")
    cluster.restore()
    cluster.clock.wait_until_idle()
    assert list(map(meta.uid, contents())) == before
    for reference in ("namespace/shop", "secret/owner", "service/web", "pvc/data"):
        assert not meta.is_deleting(cluster.get(reference, namespace="shop"))
