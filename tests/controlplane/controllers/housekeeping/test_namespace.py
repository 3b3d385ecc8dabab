from podling.controlplane.controllers.housekeeping.namespace import deletion_order
from podling.controlplane.controllers.housekeeping.namespace_conditions import plan_conditions
from podling.kube import kinds
from podling.kube.objects.meta import Object
from tests.controlplane.controllers.objects import pod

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
