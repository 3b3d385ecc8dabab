"""When the scheduler decides, how many bindings it has under way, and what follows a failure."""

import asyncio
import json
from dataclasses import replace

from podling.controlplane.scheduler.configuration.loading import SchedulerConfig
from podling.controlplane.scheduler.pending import PendingConfig
from podling.controlplane.scheduler.plugins.plugin import Plugin
from podling.controlplane.scheduler.profiles import EnabledPlugin, Profile, default_profile
from podling.controlplane.scheduler.scheduler import LARGE_POD
from podling.kube import kinds
from podling.kube.control import causes
from podling.kube.objects import meta
from tests.controlplane.bench import KINDS, on_bench
from tests.controlplane.scheduler.devices.objects import a_claim, a_slice, cel, exactly, gpu
from tests.twin import objects as a

FAILED = "Warning FailedScheduling"
WHOLE = {"cpu": "4"}
PATIENT = SchedulerConfig(pending=PendingConfig(5, 100))
LATE = a.storage_class("example.com/disk", late=True)
DEVICES = a.thing("DeviceClass", "gpus", spec={}), a_slice(gpu("one"), node="node-a")


def using(claim, **spec):
    return a.pod(claim, resourceClaims=[{"name": "gpu", "resourceClaimName": claim}], **spec)


def bound(bench):
    return [meta.name(each) for each in bench.sent("POST */binding")]


async def call(function, *arguments):
    return function(*arguments)


def observe(bench, look, preempts=False):
    """Restart with a profile that calls `look` at each decision."""

    class Observer(Plugin):
        name = "Observer"

        def prepare(self, pod, snapshot):
            look()

    bench.scheduling = SchedulerConfig(
        lambda listers: [
            Profile(
                (EnabledPlugin(Observer()), *default_profile(listers).plugins), preempts=preempts
            )
        ]
    )
    bench.restart()


@on_bench("scheduler")
def test_a_binding_and_its_event_name_the_very_pod_and_nothing_remains_to_do(bench):
    bench.create(a.pod())
    assert bench.timers == [(300, "REPEATING")]
    bench.create(a.node("a"))
    pod = {"name": "p", "namespace": "default", "uid": meta.uid(bench.get("Pod"))}
    node = {"apiVersion": "v1", "kind": "Node", "name": "node-a"}
    assert bench.sent("*") == [
        {"apiVersion": "v1", "kind": "Binding", "metadata": pod, "target": node}
    ]
    assert bench.told == ["Normal Scheduled: Successfully assigned default/p to node-a"]
    assert bench.link.events[0]["involvedObject"] == {"apiVersion": "v1", "kind": "Pod", **pod}
    assert bench.timers == []
    assert bench.clock.activity.roles["scheduler"]


@on_bench("scheduler")
def test_nothing_is_decided_before_every_cache_is_filled(bench):
    bench.create(a.node("a"), LATE)
    for kind in (
        "Namespace",
        "Node",
        "Pod",
        "PodDisruptionBudget",
        "CSINode",
        "DeviceClass",
        "VolumeAttachment",
    ):
        bench.stop()
        bench.create(a.pod(kind.lower()))
        informer = bench.informers.informer(KINDS[kind])
        informer.mark_stale()
        bench.start()
        assert not bench.writes, kind
        bench.step(call(informer.recall, []))
        assert bound(bench) == [kind.lower()]


@on_bench("scheduler", scheduling=replace(PATIENT, bindings_in_flight=2))
def test_no_outcome_changes_the_number_of_bindings_that_may_be_under_way(bench):
    broken = a_claim(exactly(selectors=cel('device.attributes["a.b"].c')), name="broken")
    bench.create(a.node("a"), LATE, a.claim(), *DEVICES, broken, a_claim(name="served"))
    bench.create(using("broken"))
    error = (
        'running "DynamicResources" filter plugin: claim default/broken: selector #0: CEL runtime'
    )
    assert bench.events[FAILED].startswith(error)
    assert bench.conditions("Pod") == {"PodScheduled": "False SchedulerError"}
    assert bench.timers == [(5, "REPEATING")]
    bench.create(using("absent"), a.pod("huge", requests={"cpu": "9"}), a.pod(volumes=a.uses()))
    with bench.refusing("PUT *"):
        bench.create(using("served"))
    assert bound(bench) == []
    bench.wait(5)
    assert bound(bench) == ["served"]
    bench.link.answer_delay = 2
    bench.create(*map(a.pod, "vw"))
    assert bound(bench) == ["v", "w"]
    bench.create(a.pod("x"), a.pod("y"), a.pod("z", priority=1))
    assert bound(bench) == []
    bench.wait(1)
    assert bound(bench) == ["z", "x"]


@on_bench("scheduler", scheduling=PATIENT)
def test_a_refused_binding_backs_off_and_is_reported_unless_the_pod_has_changed(bench):
    bench.create(a.node("a"))
    with bench.refusing("POST *", 409):
        bench.create(a.pod())
    assert (bench.writes, bench.told) == (["POST pods/p/binding"], [])
    with bench.refusing("POST *", 404):
        bench.rests_for(5)
    assert (bench.writes, bench.told) == (["POST pods/p/binding"], [])
    with bench.refusing("POST *"):
        bench.rests_for(10)
    assert bench.told == [f'{FAILED}: running Bind plugin "DefaultBinder": no']
    bench.rests_for(20)
    assert bound(bench) == ["p"]


@on_bench("scheduler")
def test_an_assumed_pod_attracts_others_at_once_and_leaves_its_room_if_it_fails(bench):
    near = a.pod("near", labels={}, affinity=a.required("podAffinity", [a.beside()]))
    bench.create(a.node("a"), LATE, a.claim(), near)
    bench.create(a.pod(requests=WHOLE, volumes=a.uses()), a.pod("next", requests=WHOLE))
    assert bound(bench) == ["near"]
    bench.delete("PersistentVolumeClaim")
    assert bench.told[0] == (
        f'{FAILED}: running PreBind plugin "VolumeBinding": binding volumes: '
        'persistentvolumeclaim "data" is being deleted'
    )
    assert bound(bench) == ["next"]


@on_bench("scheduler")
def test_a_late_refusal_does_not_concern_the_next_pod_of_that_name(bench):
    bench.create(a.node("a"), LATE, a.claim())
    bench.link.answer_delay = 5
    bench.create(a.pod(schedulingGates=[{"name": "wait"}]))
    ungated = bench.get("Pod")
    del ungated["spec"]["schedulingGates"]
    relist(bench, ungated)
    assert bound(bench) == ["p"]
    bench.link.answer_delay = 0
    bench.delete("Pod")
    bench.create(a.pod(volumes=a.uses()))
    bench.wait(9)
    assert (bench.writes, bench.told) == ([], [])


def relist(bench, pod):
    """Show the scheduler a state of a pod without the changes that led to it."""
    bench.step(call(bench.informers.informer(kinds.POD).put, pod, json.dumps(pod).encode()))


@on_bench("scheduler")
def test_a_pod_whose_deletion_was_missed_has_left_its_node_and_the_queue(bench):
    bench.create(a.node("a"), a.pod("old", requests=WHOLE, nodeName="node-a"))
    bench.create(a.pod(requests=WHOLE))
    relist(bench, a.meta(bench.get("Pod/p"), uid="another"))
    assert list(bench.events) == [FAILED]
    moved = a.meta(bench.get("Pod/old"), uid="new")
    moved["spec"]["nodeName"] = "elsewhere"
    relist(bench, moved)
    assert set(bound(bench)) == {"p"}


@on_bench("scheduler")
def test_a_slow_binding_counts_as_work_but_the_wait_for_a_volume_only_briefly(bench):
    bench.create(a.node("a"), LATE, a.claim())
    bench.link.answer_delay = 9
    bench.create(a.pod(), a.pod("q", volumes=a.uses()))
    for names in ("pq", "p"):
        bench.wait(1)
        assert bench.run(call(bench.clock.activity.busy)) == [
            f"scheduler/bind default/{n}" for n in names
        ]


@on_bench("scheduler")
def test_other_tasks_run_after_sixteen_decisions_and_after_each_refusal(bench):
    def look():
        story.append("d")
        asyncio.get_running_loop().call_soon(story.append, " ")

    story = []
    observe(bench, look)
    bench.stop()
    sizes = ["0"] * 17 + ["9", "9"]
    bench.create(
        a.node("a"),
        *(a.pod(f"p{n}", priority=-n, requests={"cpu": cpu}) for n, cpu in enumerate(sizes)),
    )
    bench.start()
    assert list(map(len, "".join(story).split())) == [16, 2, 1]
    assert bench.events[FAILED] == "0/1 nodes are available: 1 Insufficient cpu."


@on_bench("scheduler")
def test_a_decision_knows_the_change_that_caused_it_while_somebody_listens(bench):
    def caused_by(kind, obj):
        created = bench.step(bench.client.create(kind, obj))
        return [causes.Cause("scheduler", (int(meta.resource_version(created)),))]

    seen = []
    observe(bench, lambda: seen.append(causes.current.get()))
    bench.create(a.node("a", unschedulable=True))
    causes.recording.listeners += 1
    try:
        expected = caused_by(kinds.POD, a.pod(namespace="default"))
        expected += caused_by(kinds.NODE, a.node("b"))
    finally:
        causes.recording.listeners -= 1
    assert seen == expected


@on_bench("scheduler")
def test_a_refusal_mentions_devices_only_if_nodes_were_tried_for_them(bench):
    useless = "preemption: 0/1 nodes are available: 1 Preemption is not helpful for scheduling."
    bench.create(a.node("a"), a.pod("low", requests=WHOLE), a_claim(name="p"))
    bench.create(using("p"))
    for news, reason in (
        (DEVICES[0], f"request gpu: device class gpus does not exist. {useless}"),
        (DEVICES[1], f"1 cannot allocate all claims. still not schedulable, {useless}"),
    ):
        assert bench.told == [f"{FAILED}: 0/1 nodes are available: {reason}"]
        bench.create(news)
    bench.create(a.meta(using("p", requests=WHOLE, priority=1), name="high"))
    assert bench.events[FAILED] == "0/1 nodes are available: 1 Insufficient cpu."


@on_bench("scheduler", scheduling=SchedulerConfig(lambda _: [Profile((), "bare")]))
def test_a_profile_without_plugins_waits_for_no_claim_and_signs_its_events(bench):
    bench.create(a.node("a"), a.pod(), using("absent", volumes=a.uses(), schedulerName="bare"))
    assert (bench.writes, bench.sources) == (["POST pods/absent/binding"], {"bare"})


@on_bench("scheduler")
def test_a_pod_of_another_scheduler_takes_its_room_and_the_end_of_a_domain_wakes_a_pod(bench):
    there = a.pod("there", nodeName="node-a", schedulerName="other")
    bench.create(a.node("a"), a.node("b", "b", unschedulable=True), there)
    bench.create(a.pod(topologySpreadConstraints=a.spread(a.ZONE)))
    assert bound(bench) == []
    bench.patch("Node/node-a", metadata={"labels": {"useless": "change"}})
    assert bench.told == []
    bench.delete("Node/node-b")
    assert bound(bench) == ["p"]


@on_bench("scheduler")
def test_running_pods_are_seen_with_their_present_labels_and_those_of_their_namespace(bench):
    def near(name, team):
        term = a.beside(namespaceSelector={"matchLabels": {"team": team}})
        return a.pod(name, labels={}, affinity=a.required("podAffinity", [term]))

    shop = a.meta(a.thing("Namespace", "shop"), labels={"team": "one"})
    bench.create(a.node("a"), shop, near("p", "one"))
    bench.create(a.pod("there", namespace="shop", labels={}, nodeName="node-a"))
    assert bound(bench) == []
    bench.patch("Pod/there", metadata={"labels": a.WEB})
    assert bound(bench) == ["p"]
    bench.patch("Namespace/shop", metadata={"labels": {"team": "two"}})
    bench.create(near("q", "one"), near("r", "two"))
    assert bound(bench) == ["r"]


@on_bench("scheduler")
def test_a_pod_that_was_stored_without_a_scheduler_name_has_the_default_one(bench):
    bench.create(a.node("a"))
    bench.step(bench.server.store(kinds.POD, a.pod(namespace="default")))
    assert bound(bench) == ["p"]


@on_bench("scheduler")
def test_a_pod_whose_claim_another_has_allocated_says_so(bench):
    bench.create(a.node("a"), *DEVICES, a_claim(name="p"))
    with bench.lagging("ResourceClaim"):
        bench.report("ResourceClaim/p", allocation={"devices": {}})
        bench.create(using("p"))
        assert bench.events[FAILED].startswith('running PreBind plugin "DynamicResources": claim')
    assert bound(bench) == ["p"]


@on_bench("scheduler")
def test_a_pod_that_somebody_else_binds_leaves_the_queue(bench):
    bench.create(a.pod())
    binding = a.thing("Binding", "p", apiVersion="v1", target={"name": "elsewhere"})
    bench.step(bench.client.create_subresource(kinds.POD, "p", "binding", binding, "default"))
    bench.create(a.node("a"))
    assert (bench.writes, bench.told) == ([], [])


@on_bench("scheduler")
def test_a_stopped_scheduler_does_not_finish_its_bindings(bench):
    bench.create(a.node("a"), *DEVICES, a_claim(name="p"))
    bench.link.answer_delay = 2
    bench.create(using("p"))
    bench.stop()
    bench.wait(9)
    assert bench.asked == []
    bench.link.answer_delay = 0
    bench.start()
    assert bound(bench) == ["p"]


@on_bench("scheduler")
def test_no_plugin_is_asked_about_the_replica_of_a_hopeless_pod(bench):
    calls = []
    observe(bench, lambda: calls.append("asked"), preempts=True)
    bench.create(a.node("a", unschedulable=True))
    bench.create(a.pod("p"))
    [first] = bench.told
    calls.clear()
    bench.create(a.pod("q"))
    assert (bench.told, calls) == ([first], [])


@on_bench("scheduler")
def test_large_pods_are_scheduled_and_take_their_room_before_any_decision(bench):
    def large(name):
        made = a.pod(name, requests=WHOLE)
        made["metadata"]["annotations"] = {"padding": "x" * LARGE_POD}
        return made

    bench.create(a.node("a"))
    bench.create(large("first"))
    assert bound(bench) == ["first"]
    bench.create(a.pod("small", requests=WHOLE))
    bench.restart()
    assert "small" not in bound(bench)
