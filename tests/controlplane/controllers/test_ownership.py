import pytest

from podling.controlplane.controllers import ownership
from podling.kube.objects import label_selectors, meta
from podling.kube.objects.label_selectors import SelectorError
from podling.kube.objects.meta import Object
from tests.controlplane.controllers.objects import pod, replica_set

SELECTOR = label_selectors.from_object({"matchLabels": {"app": "web"}})
OWNER = replica_set("r")
OTHER = replica_set("other")
UNSELECTED = {"app": "else"}


@pytest.mark.parametrize(
    ("obj", "expected"),
    [
        (pod(owner=OWNER), "mine"),
        (pod(owner=OWNER, labels=UNSELECTED), "release"),
        (pod(owner=OWNER, labels=UNSELECTED, deleting=True), "release"),
        (pod(owner=OTHER), ""),
        (pod(), "adopt"),
        (pod(deleting=True), ""),
        (pod(labels=UNSELECTED), ""),
    ],
)
def test_claims_follow_reference_and_selector(obj: Object, expected: str) -> None:
    claims = ownership.claim(OWNER, SELECTOR, [obj])
    found = [field for field in ("mine", "adopt", "release") if getattr(claims, field)]
    assert found == ([expected] if expected else [])


def test_an_owner_that_goes_takes_and_gives_nothing() -> None:
    going = replica_set("r")
    going["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z"
    claims = ownership.claim(going, SELECTOR, [pod(), pod(owner=going, labels=UNSELECTED)])
    assert (claims.mine, claims.adopt, claims.release) == ([], [], [])


@pytest.mark.parametrize(
    "selector", [None, {}, {"matchExpressions": [{"key": "app", "operator": "In", "values": []}]}]
)
def test_who_selects_everything_or_nonsense_gets_nothing(selector: Object | None) -> None:
    owner = replica_set("r")
    owner["spec"]["selector"] = selector
    assert not ownership.selects(owner, pod())
    with pytest.raises(SelectorError):
        ownership.selector(owner)


@pytest.mark.parametrize(
    ("finalizer", "added"), [("", {}), ("held", {}), ("new", {"finalizers": ["new", "held"]})]
)
def test_a_patch_keeps_other_owners_and_applies_only_to_what_was_seen(finalizer, added) -> None:
    seen = {"uid": "u", "resourceVersion": "7"}
    other = {"uid": "other"}
    own = meta.controller_reference(OWNER)
    shared = pod(**seen, ownerReferences=[other, own | {"controller": False}])
    shared["metadata"]["finalizers"] = ["held"]
    adopted = seen | added | {"ownerReferences": [own, other]}
    assert ownership.adoption_patch(shared, OWNER, finalizer) == {"metadata": adopted}
    for obj, left in ((shared, [other]), (pod(**seen, owner=OWNER), None)):
        assert ownership.release_patch(obj, OWNER) == {"metadata": seen | {"ownerReferences": left}}


def test_an_owner_adds_its_own_terms_and_looks_past_what_it_cannot_have() -> None:
    terms = ownership.Terms(
        lambda _, obj: meta.name(obj) != "stranger", lambda obj: meta.name(obj) != "fixed"
    )
    mine = pod("fixed", owner=OWNER)
    adopt = pod()
    release = pod("stranger", owner=OWNER)
    pods = [pod(owner=OTHER), pod("fixed"), pod("stranger"), mine, adopt, release]
    claims = ownership.claim(OWNER, SELECTOR, pods, terms)
    assert claims == ownership.Claims([mine], [adopt], [release])
    assert not ownership.selects({}, adopt)
