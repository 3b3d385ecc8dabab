"""How two states differ, and which differences are a loss of data."""

import pytest

from podling.tools.explore.observing.fields import Key
from podling.tools.explore.observing.states import (
    CLAIM,
    IDENTITY,
    Difference,
    Masking,
    Place,
    State,
    compare,
)

SECRET = Key("Secret", "", "default", "a")
DELETION = ("metadata", "deletionTimestamp")


def state(now, created=()):
    return State(now, {}, set(created))


@pytest.mark.parametrize(
    ("path", "change", "details", "is_loss"),
    [
        (IDENTITY, "replaced", {}, True),
        (IDENTITY, "kept", {}, False),
        ((), "missing", {"has_existed": True}, True),
        ((), "missing", {}, False),
        (DELETION, "different", {"actual": "<time>"}, True),
        (DELETION, "different", {"expected": "<time>"}, False),
        (("data", "a"), "different", {"actual": "b"}, False),
    ],
)
@pytest.mark.parametrize("kind", ["Secret", CLAIM, "ConfigMap"])
def test_data_is_lost_with_a_claim_or_a_secret_that_has_existed(
    kind, path, change, details, is_loss
):
    difference = Difference(Place(SECRET._replace(kind=kind), path), change, **details)
    assert difference.loses_data == (is_loss and kind != "ConfigMap")


@pytest.mark.parametrize(
    ("actual", "has_existed"),
    [(state({}), False), (state({SECRET: None}), True), (state({}, [SECRET]), True)],
)
def test_a_missing_object_has_existed_if_the_run_has_made_or_deleted_it(actual, has_existed):
    (difference,) = compare(state({SECRET: {}}), actual)
    assert (difference.change, difference.has_existed) == ("missing", has_existed)


def test_an_object_that_is_missing_or_left_over_names_its_owners():
    owner = ("metadata", "ownerReferences", "[shop]")
    values = {(*owner, "kind"): "Site", (*owner, "name"): "shop", ("spec", "kind"): "other"}
    states = state({SECRET: values}), state({})
    differences = [*compare(*states), *compare(*reversed(states))]
    assert [each.owners for each in differences] == [{("Site", "shop")}] * 2


def test_a_replica_set_is_a_mere_revision_only_if_it_is_empty_in_both_states():
    key = SECRET._replace(kind="ReplicaSet")
    empty, full = (state({key: {("spec", "replicas"): count}}) for count in (0, 1))
    assert not list(compare(empty, state({})))
    assert [(each.expected, each.actual) for each in compare(full, empty)] == [(1, 0)]


def test_what_differs_in_each_run_is_masked_wherever_it_stands():
    key = SECRET._replace(namespace="x7k", name="x7k-a")
    values = {("x7k",): ["x7k", "x7ka", "kube-api-access-b2c4d", 1_800_000_000, 7]}
    assert Masking({"x7k": "*"}).objects({key: values}) == {
        SECRET._replace(namespace="*", name="*-a"): {
            ("*",): ["*", "x7ka", "kube-api-access-<random>", "<time>", 7]
        }
    }
