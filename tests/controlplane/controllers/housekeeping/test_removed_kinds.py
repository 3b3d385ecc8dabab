"""The record of the custom kinds that own something, and of those whose definition is gone."""

import pytest

from podling.controlplane.controllers.housekeeping.removed_kinds import RemovedKinds
from podling.kube import kinds
from tests.controlplane.bench import Bench
from tests.twin import objects as a

RECORD = "ConfigMap/garbage-collector-owner-kinds.v1"


@pytest.fixture
def bench():
    with Bench("", clock_check_period=1e6).running() as made:
        yield made


@pytest.fixture
def removed(bench):
    async def start():
        made = RemovedKinds(bench.context)
        await made.start()
        return made

    made = bench.step(start())
    yield made
    made.stop()


def kind_of(name):
    return kinds.Kind("example.com", "v1", name, f"{name.lower()}s", True)


def define(bench, *names):
    for kind in map(kind_of, names):
        spec = a.DEFINITION["spec"] | {"names": {"kind": kind.kind, "plural": kind.plural}}
        bench.create(a.thing("CustomResourceDefinition", f"{kind.plural}.example.com", spec=spec))


def undefine(bench, *names):
    for name in names:
        bench.delete(f"CustomResourceDefinition/{name.lower()}s.*")


def test_a_kind_counts_as_removed_only_while_the_server_lacks_its_definition(bench, removed):
    def is_removed(version="example.com/v7"):
        return bench.step(removed.is_removed(version, "Ant"))

    define(bench, "Ant")
    assert is_removed() is False
    undefine(bench, "Ant")
    assert is_removed()
    assert bench.asked == ["GET customresourcedefinitions/ants.example.com"]
    assert not is_removed("example.org/v1")
    with bench.lagging("CustomResourceDefinition"):
        define(bench, "Ant")
        assert not is_removed()
    assert not is_removed()
    assert not bench.asked


def test_a_record_that_was_refused_is_written_with_the_next_kind(bench, removed):
    define(bench, "Ant", "Bee")
    bench.step(removed.record(kinds.DEPLOYMENT))
    assert not bench.asked
    with bench.refusing("P*"):
        bench.step(removed.record(kind_of("Ant")))
    bench.step(removed.record(kind_of("Bee")))
    data = {"ants.example.com": "Ant", "bees.example.com": "Bee"}
    record = a.thing(*RECORD.split("/"), apiVersion="v1", data=data)
    assert bench.sent("POST namespaces/kube-system/configmaps") == [record]


def test_a_removed_kind_leaves_the_record_after_ten_minutes_unless_it_is_back(bench, removed):
    def record(name):
        bench.step(removed.record(kind_of(name)))
        return [each["data"] for each in bench.sent("PATCH *")]

    owners = "Again", "Back", "Late", "Old", "Young"
    define(bench, *owners, "Idle", "Last", "New")
    for name in owners:
        record(name)
    undefine(bench, "Again", "Back", "Late", "Idle", "Old", "Young")
    define(bench, "Again", "Back")
    undefine(bench, "Again")
    bench.wait(595)
    undefine(bench, "Last")  # At this moment, "Old" has been gone for ten minutes.
    define(bench, "Late")
    assert record("Late") == []
    assert bench.step(removed.is_removed("example.com/v1", "Young"))
    assert not bench.step(removed.is_removed("example.com/v1", "Idle"))
    undefine(bench, "New")
    define(bench, "New")
    dropped = dict.fromkeys(f"{name}s.example.com" for name in ("again", "old", "young"))
    assert record("New") == [dropped | {"news.example.com": "New"}]
    define(bench, "Old")
    assert record("Old") == [{"olds.example.com": "Old"}]


def test_a_kind_is_forgotten_even_if_the_record_was_never_read(bench, removed):
    define(bench, "Ant", "Bee")
    undefine(bench, "Ant")
    bench.wait(600)
    undefine(bench, "Bee")
    assert not bench.step(removed.is_removed("example.com/v1", "Ant"))
