"""Which pods a DaemonSet has on which nodes; the pods of the examples are all available."""

from typing import Any

import pytest

from podling.controlplane.controllers.apps import daemon_pods
from podling.controlplane.controllers.apps.history import POD_HASH_LABEL
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.kube.objects.node_selection import node_selection
from tests.controlplane.controllers.objects import metadata, node, pod, template
from tests.twin import objects as a

NOW = 10_000.0
DRAIN = {"key": "drain", "effect": "NoExecute"}
DEDICATED = {"key": "dedicated", "effect": "NoSchedule"}
SICK = {"key": "node.kubernetes.io/not-ready", "effect": "NoExecute"}


def daemon_set(pod_spec: Object | None = None, **rolling: Any) -> Object:
    made = template()
    made["spec"] |= pod_spec or {}
    return {
        "apiVersion": "apps/v1",
        "kind": "DaemonSet",
        "metadata": metadata("agent", generation=2),
        "spec": {
            "selector": {"matchLabels": {"app": "web"}},
            "template": made,
            "updateStrategy": {"type": "RollingUpdate", "rollingUpdate": rolling},
        },
    }


def daemon(name: str, on: str, revision: str = "new", **fields: Any) -> Object:
    labels = {"app": "web", POD_HASH_LABEL: revision, daemon_pods.GENERATION_LABEL: "1"}
    return pod(name, nodeName=on, labels=labels, **fields)


@pytest.mark.parametrize(
    ("taints", "spec", "run", "stay"),
    [
        ([], {}, True, True),
        ([SICK], {}, True, True),
        ([DEDICATED], {}, False, True),
        ([DEDICATED], {"tolerations": [{"operator": "Exists"}]}, True, True),
        ([DRAIN], {}, False, False),
        ([], {"nodeSelector": {"disk": "ssd"}}, False, False),
        ([], {"nodeName": "node-2"}, False, False),
    ],
)
def test_which_nodes_should_have_a_pod(
    taints: list[Object], spec: Object, run: bool, stay: bool
) -> None:
    found = daemon_pods.wanted(daemon_set(spec), node("node-1", taints=taints))
    assert (found.run, found.stay) == (run, stay)


def test_each_node_gets_one_pod_and_keeps_the_oldest() -> None:
    nodes = [node(f"node-{number}") for number in (1, 2, 3, 4)]
    old, young = daemon("a", "node-2", created=1), daemon("b", "node-2", created=2)
    failed, going = daemon("c", "node-3", phase="Failed"), daemon("d", "node-4", deleting=True)
    lost = daemon(
        "e", "", affinity=daemon_pods.new_pod(daemon_set(), "gone", "new", "e")["spec"]["affinity"]
    )
    pods = daemon_pods.by_node([young, old, failed, going, lost])
    plan = daemon_pods.plan_pods(daemon_set(), nodes, pods, "new")
    assert plan.create == ["node-1"]
    assert plan.delete == [young, failed, lost]
    assert plan.ended == [failed]


@pytest.mark.parametrize(
    ("phase", "surge", "replaced"),
    [("Running", 0, False), ("Running", 1, True), ("Failed", 0, True)],
)
def test_a_deleted_pod_is_replaced_once_it_has_ended_or_by_a_surge(
    phase: str, surge: int, replaced: bool
) -> None:
    pods = daemon_pods.by_node([daemon("a", "node-1", phase=phase, deleting=True)])
    plan = daemon_pods.plan_pods(daemon_set(maxSurge=surge), [node()], pods, "new")
    assert bool(plan.create) is replaced


def test_a_daemon_stays_on_a_sick_node_whatever_its_template_says() -> None:
    forever = {**SICK, "operator": "Exists"}
    of = daemon_set({"tolerations": [{**forever, "tolerationSeconds": 30}]})
    made = daemon_pods.new_pod(of, "node-1", "new", "agent-x")
    assert [one for one in made["spec"]["tolerations"] if one["key"] == SICK["key"]] == [forever]


def test_a_new_pod_fits_its_own_node_only_whatever_the_template_requires() -> None:
    wish = {"key": "disk", "operator": "In", "values": ["ssd"]}
    required = {"nodeSelectorTerms": [{"matchExpressions": [wish]}]}
    affinity = {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": required}}
    made = daemon_pods.new_pod(daemon_set({"affinity": affinity}), "node-1", "new", "agent-x")
    fits = node_selection(made["spec"]).matches
    assert fits("node-1", {"disk": "ssd"})
    assert not fits("node-2", {"disk": "ssd"})
    assert fits("node-1", {})
    assert daemon_pods.target(made) == "node-1"
    assert meta.labels(made)[POD_HASH_LABEL] == "new"


@pytest.mark.parametrize(
    ("rolling", "pods", "create", "delete"),
    [
        # One node at a time is without a pod.
        ({}, [("a", "1", "old"), ("b", "2", "old"), ("c", "3", "old")], [], ["a"]),
        ({}, [("b", "2", "old"), ("c", "3", "old")], [], []),
        ({"maxUnavailable": "50%"}, [("a", "1", "old"), ("b", "2", "old")], [], ["a"]),
        # With a surge the old pod goes when the new one is available.
        (
            {"maxSurge": 1, "maxUnavailable": 0},
            [("a", "1", "old"), ("b", "2", "old")],
            ["node-1"],
            [],
        ),
        ({"maxSurge": 1, "maxUnavailable": 0}, [("a", "1", "old"), ("n", "1", "new")], [], ["a"]),
    ],
)
def test_an_update_goes_node_by_node(
    rolling: Object, pods: list[tuple[str, str, str]], create: list[str], delete: list[str]
) -> None:
    nodes = [node(f"node-{number}") for number in (1, 2, 3)]
    found = daemon_pods.by_node(daemon(name, f"node-{on}", of) for name, on, of in pods)
    plan = daemon_pods.plan_update(daemon_set(**rolling), nodes, found, "new", NOW)
    assert (plan.create, [meta.name(one) for one in plan.delete]) == (create, delete)


def test_the_status_counts_nodes() -> None:
    nodes = [node("node-1"), node("node-2"), node("node-3"), node("node-4", taints=[DEDICATED])]
    pods = daemon_pods.by_node(
        [daemon("a", "node-1"), daemon("b", "node-2", "old", ready=False), daemon("c", "node-4")]
    )
    assert daemon_pods.plan_status(daemon_set(), nodes, pods, "new", NOW) == {
        "desiredNumberScheduled": 3,
        "currentNumberScheduled": 2,
        "numberMisscheduled": 1,
        "numberReady": 1,
        "numberAvailable": 1,
        "numberUnavailable": 2,
        "updatedNumberScheduled": 1,
        "observedGeneration": 2,
    }


def test_a_pod_of_the_same_template_generation_counts_as_updated() -> None:
    owner = daemon_set()
    owner["metadata"]["annotations"] = {daemon_pods.TEMPLATE_GENERATION: "7"}
    made = daemon_pods.new_pod(owner, "node-1", "old", "a")
    assert meta.labels(made)["pod-template-generation"] == "7"
    assert not daemon_pods.plan_update(owner, [node()], {"node-1": [made]}, "new", NOW).delete


def test_a_toleration_of_the_template_keeps_its_place() -> None:
    own = [SICK | {"operator": "Exists"}, DRAIN, SICK]
    made = daemon_pods.new_pod(daemon_set({"tolerations": own}), "node-1", "new", "a")
    assert made["spec"]["tolerations"][:3] == own


@pytest.mark.parametrize("rolling", [{}, {"maxSurge": 1, "maxUnavailable": 0}])
def test_an_update_removes_a_misscheduled_pod(rolling: Object) -> None:
    nodes, old = [node("node-1", taints=[DEDICATED]), node("node-2")], daemon("a", "node-1", "old")
    pods = daemon_pods.by_node([old, daemon("b", "node-2")])
    assert daemon_pods.plan_update(daemon_set(**rolling), nodes, pods, "new", NOW).delete == [old]


def test_a_surge_that_is_overtaken_gives_up_its_pod() -> None:
    first, second = daemon("a", "node-1", "old"), daemon("b", "node-1", "newer", created=1)
    pods = {"node-1": [first, second]}
    assert daemon_pods.plan_pods(daemon_set(maxSurge=1), [node()], pods, "new").delete == [second]


@pytest.mark.parametrize(
    ("taints", "has_pod", "misscheduled", "concerned"),
    [
        ([], False, 0, True),
        ([DEDICATED], True, 0, False),
        ([DRAIN], True, 0, True),
        ([], True, 1, True),
    ],
)
def test_which_changes_of_a_node_cause_a_sync(
    taints: list[Object], has_pod: bool, misscheduled: int, concerned: bool
) -> None:
    owner = daemon_set() | {"status": {"numberMisscheduled": misscheduled}}
    assert daemon_pods.is_concerned(owner, node(taints=taints), has_pod) is concerned


def test_a_daemon_tolerates_what_kubernetes_documents() -> None:
    effects = dict.fromkeys(("not-ready", "unreachable"), "NoExecute") | dict.fromkeys(
        ("disk-pressure", "memory-pressure", "pid-pressure", "unschedulable"), "NoSchedule"
    )
    brief = DRAIN | {"tolerationSeconds": 5}
    owner = daemon_set({"tolerations": [brief]})
    assert meta.labels(daemon_pods.new_pod(owner, "n", "new", "a")) == a.WEB | {
        POD_HASH_LABEL: "new"
    }
    del owner["spec"]["template"]["metadata"]
    here = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["n"]}]}
    added = [
        {"key": f"node.kubernetes.io/{key}", "operator": "Exists", "effect": effect}
        for key, effect in effects.items()
    ]
    assert daemon_pods.new_pod(owner, "n", "new", "a")["spec"] == template()["spec"] | {
        "affinity": a.required("nodeAffinity", {"nodeSelectorTerms": [here]}),
        "tolerations": [brief, *added],
    }


def headed_for(name: str, on: str, **fields: Any) -> Object:
    useless = [{"key": "other", "values": ["x"]}, {"key": "metadata.name"}]
    terms = [{}, {"matchFields": [*useless, {"key": "metadata.name", "values": [on]}]}]
    return daemon(
        name, "", affinity=a.required("nodeAffinity", {"nodeSelectorTerms": terms}), **fields
    )


def test_a_bound_pod_comes_before_an_older_one_and_a_pod_without_a_target_is_left_out() -> None:
    waiting = headed_for("a", "n")
    bound = daemon("b", "n", created=9)
    assert daemon_pods.by_node([daemon("c", ""), waiting, bound]) == {"n": [bound, waiting]}


def test_of_the_pods_of_a_removed_node_only_unbound_ones_are_deleted() -> None:
    lost = headed_for("a", "gone")
    pods = [lost, headed_for("b", "gone", deleting=True), daemon("c", "gone"), headed_for("d", "n")]
    plan = daemon_pods.plan_pods(
        daemon_set({"nodeName": ""}), [node("n")], daemon_pods.by_node(pods), "new"
    )
    assert plan == daemon_pods.DaemonPlan(delete=[lost])


def test_at_most_250_pods_are_created_and_deleted_at_once() -> None:
    nodes = [node(str(number)) for number in range(252)]
    failed = [daemon("a", "0", phase="Failed")] * 251
    plan = daemon_pods.plan_pods(daemon_set(), nodes, {"0": failed}, "new")
    assert (len(plan.create), len(plan.delete), plan.ended) == (250, 250, failed)


@pytest.mark.parametrize(
    ("strategy", "ready", "deleted"),
    [("RollingUpdate", True, []), ("RollingUpdate", False, ["old"]), ("OnDelete", True, ["new"])],
)
def test_only_a_surge_keeps_a_ready_old_pod_beside_the_new_one(strategy, ready, deleted) -> None:
    owner = daemon_set(maxSurge=1)
    owner["spec"]["updateStrategy"]["type"] = strategy
    pods = {"n": [daemon("old", "n", "old", ready=ready), daemon("new", "n")]}
    assert (
        list(map(meta.name, daemon_pods.plan_pods(owner, [node("n")], pods, "new").delete))
        == deleted
    )


@pytest.mark.parametrize(
    ("rolling", "places", "create", "delete"),
    [
        ({"maxUnavailable": 0}, "O O", "", "0"),
        ({}, "ON O", "", "1"),
        ({}, "On O", "", ""),
        ({}, "T O", "", ""),
        ({}, "n n O O", "", ""),
        ({}, "E O", "", "0"),
        ({}, "!EO O", "", "1"),
        ({}, "!U O", "", "0"),
        ({"maxUnavailable": "50%"}, "O O ! ! !", "", "0"),
        ({"maxSurge": 1}, "On On O O", "", ""),
        ({"maxSurge": 3}, "On On O O", "2", ""),
        ({"maxSurge": 1}, "o o O", "012", ""),
        ({"maxSurge": 1}, "!O !O n", "", "0"),
        ({"maxSurge": 1}, "!O !O n n n", "", ""),
        ({"maxSurge": 1}, "!O On ON", "", "20"),
    ],
)
def test_an_update_keeps_within_its_bounds(rolling, places, create, delete) -> None:
    """Each word is a node, which `!` taints. Its pods are `O`ld, `N`ew, `T`erminating, `U`nlabeled
    or of an `E`arlier release. Those in capitals have just become ready.
    """
    nodes = []
    pods = []
    for number, word in enumerate(places.split()):
        nodes.append(node(name := str(number), taints=[DEDICATED] if "!" in word else []))
        for letter in word.lstrip("!"):
            state = {"ready": letter.isupper(), "ready_at": NOW, "deleting": letter == "T"}
            made = daemon(name, name, "new" if letter in "Nn" else "old", **state)
            labels = {"U": {}, "E": {POD_HASH_LABEL: "old"}}.get(letter, meta.labels(made))
            pods.append(a.meta(made, labels=labels))
    plan = daemon_pods.plan_update(
        daemon_set(**rolling), nodes, daemon_pods.by_node(pods), "new", NOW
    )
    assert ("".join(plan.create), "".join(map(meta.name, plan.delete))) == (create, delete)


def test_the_status_keeps_its_required_zeros_and_counts_every_misscheduled_pod() -> None:
    pods = {name: [daemon(name, name, ready_at=NOW)] for name in "ab"}
    nodes = [node(name, taints=[DEDICATED]) for name in "abc"]
    zeros = dict.fromkeys(("currentNumberScheduled", "desiredNumberScheduled", "numberReady"), 0)
    status = daemon_pods.plan_status(daemon_set(), nodes, pods, "new", NOW)
    assert status == zeros | {"numberMisscheduled": 2, "observedGeneration": 2}
    assert (
        daemon_pods.plan_status(daemon_set(), [node("a")], pods, "new", NOW)["numberAvailable"] == 1
    )
    assert not daemon_pods.is_concerned(daemon_set(), node(), True)
    assert not daemon_pods.is_concerned(daemon_set(), nodes[0], False)
