"""What the DaemonSet controller reacts to and reports."""

from podling.kube.objects import meta
from tests.controlplane.bench import on_bench
from tests.twin import objects as a

BOUND = {"nodeName": "node-a"}


@on_bench("daemonset")
def test_an_ended_pod_is_reported_and_a_namesake_inherits_no_delay(bench):
    bench.create(a.node("a"), a.daemon_set(pods=BOUND))
    for code, reason, how, verb in (
        (0, "Normal Succeeded", "succeeded", "delete"),
        (1, "Warning Failed", "failed", "kill"),
    ):
        [name] = bench.names("Pod")
        bench.become(f"exit:{code}")
        assert bench.told == [
            f"{reason}DaemonPod: Found {how} daemon pod default/{name} on node node-a, "
            f"will try to {verb} it",
            f"Normal SuccessfulDelete: Deleted pod: {name}",
            f"Normal SuccessfulCreate: Created pod: {bench.names('Pod')[0]}",
        ]
    for pause in (2, 4, 8, 16, 1):
        bench.become("exit:1")
        bench.wait(pause)
    bench.become("exit:1")
    assert not bench.told
    bench.delete("DaemonSet")
    bench.delete("Pod")
    bench.create(a.daemon_set(pods=BOUND))
    bench.become("exit:1")
    assert bench.sent("POST pods")


@on_bench("daemonset")
def test_a_node_causes_a_sync_only_if_there_is_work_on_it(bench):
    bench.create(a.node("a"), a.pod("bare", labels={}, **BOUND), a.daemon_set(pods=BOUND))
    bench.change("Node", taints=[a.taint("NoSchedule")])
    assert not bench.writes
    with bench.refusing("DELETE pods/*"):
        bench.change("Node", taints=[a.taint("NoExecute")])
        bench.wait(1)
    assert bench.status("DaemonSet")["numberMisscheduled"] == 1
    bench.wait(9)
    assert len(bench.sent("DELETE pods/web-*")) == 1
    bench.delete("Pod/web-*")
    with bench.refusing("POST pods", cause="NamespaceTerminating"):
        bench.change("Node", taints=None)
        assert bench.sent("POST pods")
        bench.patch("Node", metadata={"annotations": {"note": "x"}})
        assert not bench.writes


@on_bench("daemonset")
def test_an_equal_revision_replaces_neither_a_pod_nor_the_older_revision(bench):
    label = "controller-revision-hash"
    bench.create(a.node("a"), a.daemon_set())
    [name] = bench.names("Pod")
    copy = a.thing(
        "ControllerRevision", "copy", data=bench.get("ControllerRevision")["data"], revision=2
    )
    with bench.lagging("Pod"):
        bench.create(a.meta(copy, labels=a.WEB | {label: "new"}))
    assert len(bench.names("ControllerRevision")) == 2
    assert bench.names("Pod") == [name]
    assert meta.labels(bench.get("Pod"))[label] == "new"
