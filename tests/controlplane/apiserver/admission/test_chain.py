"""The contract between the API server and an admission plugin."""

import pytest

from podling.controlplane.apiserver.admission import built_in
from podling.controlplane.apiserver.admission.attributes import (
    CONNECT,
    CREATE,
    DELETE,
    WRITES,
    Admission,
)
from podling.controlplane.apiserver.admission.chain import AdmissionChain
from podling.controlplane.apiserver.registry.call import Call
from podling.kube import kinds
from tests.controlplane.apiserver.api import ADMIN, PODS, Api


class Marker:
    """Appends its name to the object's `marks`."""

    def __init__(self, name, applies_to=None, operations=WRITES, reinvokes=False) -> None:
        self.name, self.applies_to, self.operations = name, applies_to, operations
        self._reinvokes = reinvokes

    async def mutate(self, admission: Admission) -> None:
        admission.obj["marks"].append(self.name + "'" * admission.is_reinvocation)
        if self._reinvokes:
            admission.reinvocation[self.name] = None


async def marks(*plugins: Marker) -> list[str]:
    admission = Call(ADMIN, 0.0).admission(CREATE, kinds.POD, "a", "b", {"marks": []})
    await AdmissionChain(plugins).mutate(admission)
    await AdmissionChain(plugins).validate(admission)
    return admission.obj["marks"]


async def test_plugins_run_in_order_for_their_kinds_and_operations() -> None:
    assert await marks(
        Marker("a", (kinds.POD,)),
        Marker("nodes", (kinds.NODE,)),
        Marker("deletes", operations=(DELETE,)),
        Marker("b"),
    ) == ["a", "b"]


async def test_a_plugin_can_request_one_more_mutating_pass() -> None:
    assert await marks(Marker("a"), Marker("b", reinvokes=True)) == ["a", "b", "a'", "b'"]


def test_only_optional_plugins_can_be_disabled() -> None:
    assert {"ResourceQuota", "ServiceAccount"} <= built_in.PLUGINS
    assert "EscalationPrevention" not in built_in.PLUGINS


class Observer:
    """Records requests, warns about each, and rejects connections."""

    applies_to = None
    operations = (*WRITES, CONNECT)

    def __init__(self) -> None:
        self.seen: list[Admission] = []

    async def validate(self, admission: Admission) -> None:
        self.seen.append(admission)
        admission.warn(["observed"])
        if admission.operation == CONNECT:
            raise admission.forbidden("no connections")


@pytest.fixture
def seen(api: Api) -> list[Admission]:
    observer = Observer()
    api.core.registry._admission = AdmissionChain([observer])
    return observer.seen


async def test_a_plugin_sees_the_version_and_options_of_the_request(api: Api, seen) -> None:
    url = "/apis/autoscaling/v1/namespaces/default/horizontalpodautoscalers"
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
    body = {"metadata": {"name": "a"}, "spec": {"scaleTargetRef": target, "maxReplicas": 2}}
    created = await api.post(f"{url}?fieldManager=me", body)
    deleted = await api.delete(f"{url}/a?dryRun=All&gracePeriodSeconds=7")
    assert [(each.kind.version, each.request_kind.version) for each in seen] == [("v2", "v1")] * 2
    assert (seen[0].options.field_manager, seen[0].dry_run) == ("me", False)
    assert (seen[1].options.grace_period_seconds, seen[1].dry_run) == (7, True)
    assert "observed" in created.headers["Warning"]
    assert "observed" in deleted.headers["Warning"]


@pytest.mark.parametrize(
    ("path", "kind", "fields"),
    [
        ("exec?command=ls&stdout=0", "PodExecOptions", {"command": ["ls"], "stderr": True}),
        ("attach?container=c&stderr=0", "PodAttachOptions", {"container": "c", "stdout": True}),
        ("portforward?ports=80,443", "PodPortForwardOptions", {"ports": [80, 443]}),
        ("proxy/index.html", "PodProxyOptions", {"path": "/index.html"}),
    ],
)
async def test_a_connection_passes_admission_as_connect(api: Api, seen, path, kind, fields) -> None:
    reply = await api.get(f"{PODS}/a/{path}")
    assert (reply.status, reply.json["message"]) == (403, 'pods "a" is forbidden: no connections')
    assert [each.obj for each in seen] == [{"apiVersion": "v1", "kind": kind, **fields}]
