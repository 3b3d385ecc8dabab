from itertools import permutations

import pytest

from podling.controlplane.controllers.housekeeping.namespace import deletion_order
from podling.controlplane.controllers.housekeeping.namespace_conditions import plan_conditions
from podling.kube import kinds
from podling.kube.objects import conditions
from podling.kube.objects.meta import Object
from podling.kube.objects.timestamps import format_time
from tests.controlplane.bench import on_bench, refusal
from tests.controlplane.controllers.objects import pod
from tests.twin import objects as a

NAMESPACE: Object = {
    "metadata": {"name": "web", "deletionTimestamp": "1970-01-01T00:00:10Z"},
    "status": {"phase": "Terminating"},
}
WELL = {
    "NamespaceDeletionDiscoveryFailure": (
        "ResourcesDiscovered",
        "All resources successfully discovered",
    ),
    "NamespaceDeletionGroupVersionParsingFailure": (
        "ParsedGroupVersions",
        "All legacy kube types successfully parsed",
    ),
    "NamespaceDeletionContentFailure": (
        "ContentDeleted",
        "All content successfully deleted, may be waiting on finalization",
    ),
    "NamespaceContentRemaining": ("ContentRemoved", "All content successfully removed"),
    "NamespaceFinalizersRemaining": (
        "ContentHasNoFinalizers",
        "All content-preserving finalizers finished",
    ),
}


def reported(conditions: list[Object]) -> dict[str, tuple[str, str]]:
    """Reason and message of each condition, whose status is that it is in trouble or not."""
    for condition in conditions:
        well = condition["reason"] == WELL[condition["type"]][0]
        assert condition["status"] == ("False" if well else "True")
    return {one["type"]: (one["reason"], one["message"]) for one in conditions}


def test_pods_go_first_and_what_has_no_namespace_stays() -> None:
    order = deletion_order(kinds.BUILT_IN)
    assert order[0] is kinds.POD
    assert order[-1] is kinds.EVENT
    assert kinds.NODE not in order
    assert len(order) == len([kind for kind in kinds.BUILT_IN if kind.namespaced])


def test_a_namespace_that_is_empty_says_so() -> None:
    listed = plan_conditions(NAMESPACE, {}, [], now=10.0)
    assert reported(listed) == WELL
    assert list(reported(listed)) == list(WELL)


def test_a_namespace_says_what_it_waits_for() -> None:
    held = {"metadata": {"name": "a", "finalizers": ["example.com/x"]}}
    remaining = {kinds.SECRET: [held, held], kinds.DEPLOYMENT: [held]}
    assert reported(plan_conditions(NAMESPACE, remaining, [], now=60.0)) == WELL | {
        "NamespaceContentRemaining": (
            "SomeResourcesRemain",
            "Some resources are remaining: deployments.apps has 1 resource instances, "
            "secrets. has 2 resource instances",
        ),
        "NamespaceFinalizersRemaining": (
            "SomeFinalizersRemain",
            "Some content in the namespace has finalizers remaining: "
            "example.com/x in 3 resource instances",
        ),
    }


def test_pods_that_take_longer_than_their_grace_are_a_failure_and_so_is_a_refusal() -> None:
    remaining = {kinds.POD: [pod(terminationGracePeriodSeconds=30)]}
    in_time = reported(plan_conditions(NAMESPACE, remaining, [], now=39.0))
    failure = "NamespaceDeletionContentFailure"
    assert in_time[failure] == WELL[failure]
    assert reported(plan_conditions(NAMESPACE, remaining, ["no way"], now=40.0))[failure] == (
        "ContentDeletionFailed",
        "Failed to delete all resource types, 2 remaining: no way, "
        "unexpected items still remain in namespace: web for gvr: /v1, Resource=pods",
    )


def test_events_of_both_groups_go_last_in_their_order():
    for events in permutations([kinds.EVENT, kinds.EVENTS_EVENT]):
        assert deletion_order([*events, kinds.SECRET, kinds.POD]) == [
            kinds.POD,
            kinds.SECRET,
            *events,
        ]


def test_a_namespace_names_the_groups_that_cannot_be_discovered():
    listed = plan_conditions(NAMESPACE, {kinds.SECRET: []}, [], 10.0, ["b/v1", "a/v1"])
    text = (
        "Discovery failed for some groups, 2 failing: unable to retrieve the complete list of "
        "server APIs: a/v1: stale GroupVersion discovery: a/v1, "
        "b/v1: stale GroupVersion discovery: b/v1"
    )
    assert reported(listed) == WELL | {
        "NamespaceDeletionDiscoveryFailure": ("DiscoveryFailed", text)
    }
    later = plan_conditions(NAMESPACE | {"status": {"conditions": listed}}, {}, [], 20.0)
    assert [each["lastTransitionTime"] for each in later] == [
        *map(format_time, (20, 10, 10, 10, 10))
    ]
    assert reported(plan_conditions({"metadata": NAMESPACE["metadata"]}, {}, [], 10.0)) == WELL


@pytest.mark.parametrize(
    ("remaining", "overdue"),
    [
        ({kinds.SECRET: [a.thing("Secret")]}, True),
        (
            {kinds.CONFIG_MAP: [a.config_map("free"), a.config_map("held", finalizers=a.HOLD)]},
            False,
        ),
        ({kinds.POD: [pod()]}, True),
        ({kinds.POD: [pod(), pod(terminationGracePeriodSeconds=1)]}, False),
    ],
)
def test_what_remains_is_unexpected_unless_a_finalizer_or_a_grace_period_holds_it(
    remaining, overdue
):
    listed = plan_conditions(NAMESPACE, remaining, [], 10.0)
    assert conditions.is_true(listed, "NamespaceDeletionContentFailure") is overdue


PODS = "namespaces/web/pods"


@on_bench("namespace")
def test_nothing_else_is_deleted_while_pods_remain_or_cannot_be_deleted(bench):
    pods = [a.pod(name, namespace="web", nodeName="node-a") for name in "pq"]
    bench.create(a.thing("Namespace"), a.config_map("other", namespace="web"), *pods)
    with bench.refusing("DELETE *", 404):
        bench.delete("Namespace/web")
        assert bench.writes[:3] == [
            f"DELETE {PODS}/p",
            f"DELETE {PODS}/q",
            "PUT namespaces/web/status",
        ]
        assert bench.sent("PUT *")[0]["status"].keys() == {"phase", "conditions"}
        assert bench.timers == [(15, "REPEATING")]
    # A restored snapshot has brought the namespace back, or another leader has finished.
    for answer in ((200, a.thing("Namespace")), refusal(404)):
        bench.link.answers["GET namespaces/web"] = answer
        bench.skip(15)
        assert (bench.asked[-1], bench.sent("DELETE *")) == ("GET namespaces/web", [])
    bench.link.answers.clear()
    with bench.refusing(f"DELETE {PODS}/q"):
        bench.skip(15)
        assert bench.writes.count(f"DELETE {PODS}/p") == 1
        assert not bench.sent("*finalize")
        failure = conditions.of(bench.get("Namespace/web"), "NamespaceDeletionContentFailure")
        assert failure["message"] == "Failed to delete all resource types, 1 remaining: no"
    bench.wait(9)
    assert bench.sent("DELETE *") == bench.sent(f"DELETE {PODS}/q") != []
    bench.restart()
    bench.become("ready", "p")
    assert not bench.asked
    bench.delete("Pod/p")
    assert [each for each in bench.asked if "web" in each] == [f"GET {PODS}"]
    assert bench.all("ConfigMap/other")


@on_bench("namespace", namespace_deletion_delay=5)
def test_a_large_namespace_is_emptied_in_one_pass_even_if_the_clock_was_set_back(bench):
    bench.create(a.thing("Namespace"), *(a.config_map(f"c{n}", namespace="web") for n in range(52)))
    bench.delete("Namespace/web")
    bench.stop()
    bench.epoch -= 3600
    bench.start()
    assert bench.writes[52:54] == ["PUT namespaces/web/status", "PUT namespaces/web/finalize"]
    assert bench.all("Namespace/web") == bench.all("ConfigMap/c*") == bench.timers == []


@on_bench("namespace")
def test_a_namespace_waits_for_an_unavailable_server_without_asking_it(bench):
    resource = {
        "resource": "widgets",
        "scope": "Namespaced",
        "responseKind": {"group": "example.com", "version": "v1", "kind": "Widget"},
        "verbs": ["delete", "list", "watch"],
    }
    version = {"version": "v1", "freshness": "Stale", "resources": [resource]}
    groups = [{"metadata": {"name": "example.com"}, "versions": [version]}]
    bench.link.answers["GET /apis"] = 200, {"kind": "APIGroupDiscoveryList", "items": groups}
    bench.create(a.thing("Namespace"))
    bench.delete("Namespace/web")
    assert (bench.writes, bench.timers) == (["PUT namespaces/web/status"], [(5, "REPEATING")])
    assert "GET namespaces/web/widgets" not in bench.asked
    assert "GET namespaces/web/events" in bench.asked
    groups.clear()
    bench.rests_for(5)
    assert not bench.all("Namespace/web")
