"""A new leader's garbage collector does not know all dependents until its caches are filled."""

import contextlib
from dataclasses import replace

import pytest

from podling.kube.objects import meta
from tests.controlplane.bench import on_bench
from tests.twin import objects as a


@contextlib.contextmanager
def starting_without_secrets(bench, policy):
    """An owner of a Secret and of a ConfigMap was deleted while there was no leader."""
    bench.stop()
    bench.create(a.config_map("owner"))
    owned = {"ownerReferences": [a.owner("ConfigMap/owner") | {"blockOwnerDeletion": True}]}
    bench.create(a.meta(a.thing("Secret"), **owned), a.meta(a.config_map("owned"), **owned))
    bench.delete("ConfigMap/owner", policy=policy)
    bench.config = replace(bench.config, controllers="garbagecollector")
    with bench.refusing("GET secrets", 500):
        bench.start()
        yield


@pytest.mark.parametrize(("policy", "kept"), [("Orphan", ["web"]), ("Foreground", [])])
@on_bench("")
def test_an_owner_waits_for_the_kinds_that_are_not_listed_yet(bench, policy, kept):
    with starting_without_secrets(bench, policy):
        assert bench.names("ConfigMap/owner")
    bench.wait(10)
    assert (bench.names("ConfigMap/owner"), bench.names("Secret")) == ([], kept)


@on_bench("")
def test_a_kind_that_cannot_be_listed_holds_an_owner_for_thirty_seconds(bench):
    with starting_without_secrets(bench, "Orphan"):
        [(seconds, wait)] = bench.timers
        assert (seconds < 1.1, wait) == (True, "REPEATING")
        bench.rests_for(30)
        assert bench.names("ConfigMap/own*") == ["owned"]


@on_bench("")
def test_a_background_deletion_does_not_wait(bench):
    with starting_without_secrets(bench, "Background"):
        assert not bench.names("ConfigMap/own*")


@on_bench("")
def test_the_next_leader_orphans_the_dependents_that_could_not_be_listed(bench):
    with starting_without_secrets(bench, "Orphan"):
        bench.wait(30)
        bench.restart()
    bench.wait(10)
    assert not meta.owner_references(bench.get("Secret/web"))
    bench.create(a.config_map("next"))
    bench.delete("ConfigMap/next", policy="Orphan")
    assert not bench.names("ConfigMap/garbage-collector-*")


@on_bench("")
def test_an_owner_stays_while_its_orphaning_cannot_be_recorded(bench):
    with starting_without_secrets(bench, "Orphan"), bench.refusing("P* */kube-system/*"):
        bench.wait(31)
        assert bench.names("ConfigMap/owner")


@on_bench("garbagecollector")
def test_a_dependent_that_the_cache_shows_late_is_orphaned(bench):
    bench.create(a.config_map("owner"))
    with bench.lagging("Secret"):
        bench.create(a.meta(a.thing("Secret"), ownerReferences=[a.owner("ConfigMap/owner")]))
        bench.delete("ConfigMap/owner", policy="Orphan")
        assert bench.writes == ["PATCH configmaps/owner"]
    assert bench.writes == ["PATCH secrets/web"]


@pytest.mark.parametrize(("group", "records"), [("example.com", 1), ("metrics.k8s.io", 0)])
@on_bench("garbagecollector")
def test_an_orphaning_is_recorded_while_a_server_with_objects_is_down(bench, group, records):
    down = {"metadata": {"name": group}, "versions": [{"version": "v1", "freshness": "Stale"}]}
    bench.link.answers["GET /apis"] = 200, {"items": [down]}
    bench.create(a.config_map("owner"))
    bench.delete("ConfigMap/owner", policy="Orphan")
    assert not bench.names("ConfigMap/owner")
    assert len(bench.names("ConfigMap/garbage-collector-*")) == records


@on_bench("garbagecollector")
def test_a_record_of_version_1_holds_until_its_owner_is_alive_again(bench):
    bench.create(a.config_map("restored"))
    record = a.config_map("garbage-collector-orphaning-owners.v1", namespace="kube-system")
    bench.create(record | {"data": {"gone": "", "$UID(ConfigMap/restored)": ""}})
    reference = a.owner("ConfigMap/restored")
    bench.create(
        a.config_map("of-gone", reference | {"uid": "gone"}), a.config_map("of-restored", reference)
    )
    bench.patch("ConfigMap/restored", data={"seen": "alive"})
    bench.delete("ConfigMap/restored")
    assert bench.names("ConfigMap/of-*") == ["of-gone"]


@on_bench("")
def test_the_record_stays_until_the_late_dependents_are_released(bench):
    with bench.refusing("PATCH secrets/web"):
        with starting_without_secrets(bench, "Orphan"):
            bench.wait(30)
        bench.wait(10)
        bench.create(a.config_map("next"))
        bench.delete("ConfigMap/next", policy="Orphan")
        bench.stop()
    bench.start()
    assert not meta.owner_references(bench.get("Secret/web"))
