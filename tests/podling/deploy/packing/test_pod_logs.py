"""`podling image watch` prints the log of each container start once, and each failure once."""

import pytest

from podling.aiokit.concurrency.tasks import TaskSet
from podling.cluster.identity import tls
from podling.deploy.packing.pod_logs import PodLogs
from podling.kube.client.client import Client
from tests import manifests
from tests.waiting import until

POD = manifests.pod("web", namespace="shop", uid="1")
FAILED = {"terminated": {"exitCode": 3, "reason": "Error"}}


def waiting(reason):
    return {"waiting": {"reason": reason, "message": "why"}}


@pytest.mark.parametrize(
    ("status", "problem"),
    [
        ({}, None),
        ({"state": waiting("ErrImagePull")}, "ErrImagePull: why"),
        ({"state": {"waiting": {"reason": "ContainerCreating"}}}, None),
        ({"state": waiting("CrashLoopBackOff"), "lastState": FAILED}, "exited with code 3: Error"),
        ({"state": {"terminated": {"exitCode": 1, "message": "oops"}}}, "exited with code 1: oops"),
        ({"state": {"terminated": {"exitCode": 0}}}, None),
        ({"state": {"running": {}}, "lastState": FAILED}, None),
    ],
)
def test_a_container_s_failure_is_printed_once_unless_its_pod_is_being_deleted(status, problem):
    said = []
    logs = PodLogs(None, None, said.append)
    going = manifests.pod("old", uid="2", deleting=True)
    for pod in (going, POD, POD):
        logs.follow(pod, [{"name": "main", **status}])
    assert said == ([f"[web/main] {problem}"] if problem else [])


async def test_the_log_of_each_container_start_is_printed_once_including_a_partial_last_line(
    served,
):
    server = served.servers["replica-1"]
    server.answers["GET /api/v1/namespaces/shop/pods/web/log"] = 200, b"one\n\xff\ntwo"
    transport = tls.replicas_transport(served.layout, served.cluster, "admin")
    first = {"name": "main", "containerID": "a", "state": {"running": {}}}
    ended = {"terminated": {"containerID": "b", "exitCode": 0}}
    crashed = first | {"containerID": "unstarted", "state": {"waiting": {}}, "lastState": ended}
    said = []
    async with TaskSet("logs") as tasks:
        logs = PodLogs(Client(transport, user_agent="test"), tasks, said.append)
        logs.follow(POD, [first], tail=0)
        await until(lambda: len(said) == 3, "the first run is printed")
        logs.follow(POD, [first, crashed, first | {"containerID": "b"}])
        await until(lambda: len(said) >= 6, "the second run is printed")
    await transport.close()
    assert said == ["[web/main] one", "[web/main] \ufffd", "[web/main] two"] * 2
    following = {"container": "main", "follow": "true"}
    queries = [each.query for each in server.requests if each.path.endswith("/log")]
    assert queries == [following | {"tailLines": "0"}, following]
