import pytest

from podling.kube.objects import meta
from podling.kube.objects.database_roles import STANDBY_POD, Standby
from podling.operate.databases import standby_pods
from podling.operate.databases.plan.observations import Source

CLAIM = {
    "apiVersion": "v1",
    "kind": "PersistentVolumeClaim",
    "metadata": {"name": "data", "namespace": "shop", "uid": "c"},
}
DATA = {"name": "data", "persistentVolumeClaim": {"claimName": "data"}}
CONTAINER = {"name": "db", "args": ["-c", "x=1"], "env": [{"name": "PGPASSWORD", "value": "own"}]}


def pod(kind="ReplicaSet", **spec):
    owner = {"kind": kind, "name": "db-1", "uid": "r", "controller": True}
    return {
        "metadata": {"name": "db-1-x", "labels": {"app": "db"}, "ownerReferences": [owner]},
        "spec": {"containers": [CONTAINER], "volumes": [DATA], "affinity": {"a": 1}} | spec,
        "status": {"containerStatuses": [{"containerID": "p://1", "state": {"running": {}}}]},
    }


def test_a_standby_is_the_primarys_pod_that_no_service_selects_until_it_is_promoted():
    made = standby_pods.server_pod(pod(), CLAIM, Standby("node-b", 3))
    assert made["spec"] == {"containers": [CONTAINER], "volumes": [DATA], "nodeName": "node-b"}
    assert (meta.labels(made), meta.controller_of(made)["uid"]) == ({STANDBY_POD: "3"}, "c")
    assert standby_pods.original(made)["labels"] == {"app": "db"}
    assert standby_pods.template_of(made) == "r"


def test_the_base_backup_gets_its_password_only_from_a_secret():
    made = standby_pods.backup_pod(pod(), CLAIM, Standby("node-b", 3), Source("10.0.0.1", 5432, {}))
    (container,) = made["spec"]["containers"]
    assert container["command"][-3:] == ["10.0.0.1", "5432", "podling_standby_3"]
    assert "args" not in container
    secret = standby_pods.password_secret(CLAIM, Standby("node-b", 3), b"x")
    assert [each["valueFrom"]["secretKeyRef"]["name"] for each in container["env"]] == [
        meta.name(secret)
    ]


@pytest.mark.parametrize(
    ("pods", "expected"),
    [
        ([pod(), pod()], "several pods"),
        ([pod("StatefulSet")], "Deployment"),
        ([pod(initContainers=[CONTAINER])], "several containers"),
        ([pod(volumes=[DATA, {"name": "more", "hostPath": {}}])], "another volume"),
    ],
)
def test_some_pods_can_have_no_standby(pods, expected):
    assert expected in standby_pods.obstacle(pods)
    assert not standby_pods.obstacle(standby_pods.servers([pod(), pod("Job")]))
