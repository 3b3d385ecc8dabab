"""What the controllers that clean up and count write and report, and when."""

from podling.kube.objects import meta
from tests.controlplane.bench import on_bench
from tests.twin import objects as a

SAME = {"uid", "resourceVersion"}


def blocks(name):
    return a.owner(f"ConfigMap/{name}", blockOwnerDeletion=True)


@on_bench("garbagecollector")
def test_deletions_spread_to_dependents_by_their_policy(bench):
    bench.create(a.config_map("top"), a.config_map("other"))
    bench.create(
        a.config_map("middle", blocks("top")),
        a.config_map("shared", blocks("top"), blocks("other")),
    )
    bench.create(a.config_map("leaf", blocks("middle"), finalizers=a.HOLD))
    bench.delete("ConfigMap/top", policy="Foreground")
    [options, *_] = bench.sent("DELETE configmaps/middle")
    assert (options["propagationPolicy"], options["preconditions"].keys()) == ("Foreground", SAME)
    assert bench.sent("PATCH configmaps/shared")[0]["metadata"].keys() > SAME
    bench.patch("ConfigMap/leaf", metadata={"finalizers": None})
    assert not {"top", "middle", "leaf"} & set(bench.names("ConfigMap"))
    bench.create(a.config_map("held", finalizers=a.HOLD))
    bench.patch("ConfigMap/shared", metadata={"ownerReferences": [blocks("other"), blocks("held")]})
    bench.delete("ConfigMap/held", policy="Orphan")
    assert [each["name"] for each in meta.owner_references(bench.get("ConfigMap/shared"))] == [
        "other"
    ]
    assert list(meta.finalizers(bench.get("ConfigMap/held"))) == a.HOLD
    with bench.lagging("Secret"):
        bench.create(a.thing("Secret"))
        bench.create(a.config_map("early", a.owner("Secret/web")))
        assert not bench.writes
    bench.create(a.meta(a.node("a"), ownerReferences=[a.owner("Secret/web")]))
    assert (*bench.events, *bench.sources) == (
        "Warning OwnerRefInvalidNamespace",
        "garbage-collector-controller",
    )
    bench.delete("Secret/web")
    assert (bench.writes, bench.events) == (["DELETE configmaps/early"], {})


@on_bench("garbagecollector")
def test_owners_whose_definition_was_removed_are_gone_for_every_leader(bench):
    record = "ConfigMap/garbage-collector-owner-kinds.v1"
    bench.create(a.DEFINITION)
    bench.create(a.thing("Widget"))
    owner = a.owner("Widget/web", "example.com/v1", uid=meta.uid(bench.get("Widget")))
    bench.create(a.config_map("one", owner), a.config_map("unknown", owner | {"kind": "Gadget"}))
    assert bench.get(record)["data"] == {"widgets.example.com": "Widget"}
    bench.create(a.config_map("two", owner))
    assert not bench.writes
    bench.delete("CustomResourceDefinition")
    bench.create(a.config_map("late", owner))
    assert not {"one", "two", "late"} & set(bench.names("ConfigMap"))
    bench.stop()
    bench.create(a.config_map("between", owner))
    bench.start()
    assert bench.writes == ["DELETE configmaps/between"]
    with bench.lagging("CustomResourceDefinition"):
        bench.create(a.DEFINITION)
        bench.create(a.config_map("unsure", owner))
        assert not bench.writes
    bench.wait(30)
    assert bench.writes == ["DELETE configmaps/unsure"]


@on_bench("namespace", namespace_deletion_delay=5)
def test_a_namespace_loses_its_pods_first_and_only_its_own_finalizer(bench):
    def troubles():
        return [each for each in bench.conditions("Namespace/web").values() if "True" in each]

    namespace = a.thing("Namespace", spec={"finalizers": a.HOLD})
    held = a.config_map("held", namespace="web", finalizers=a.HOLD)
    bench.create(namespace, a.pod(namespace="web", nodeName="node-a"), held)
    bench.delete("Namespace/web")
    bench.rests_for(5)
    [options] = bench.sent("DELETE *")
    assert (options["propagationPolicy"], options["preconditions"].keys()) == ("Background", SAME)
    assert bench.conditions("Namespace/web") == {
        "NamespaceDeletionDiscoveryFailure": "False ResourcesDiscovered",
        "NamespaceDeletionGroupVersionParsingFailure": "False ParsedGroupVersions",
        "NamespaceDeletionContentFailure": "False ContentDeleted",
        "NamespaceContentRemaining": "False ContentRemoved",
        "NamespaceFinalizersRemaining": "False ContentHasNoFinalizers",
    }
    with bench.refusing("DELETE */held", 409):
        bench.delete("Pod")
        assert [each["preconditions"].keys() for each in bench.sent("DELETE *")[:2]] == [
            SAME,
            {"uid"},
        ]
    bench.wait(15)
    assert troubles() == ["True SomeResourcesRemain", "True SomeFinalizersRemain"]
    assert bench.from_scratch()[0] == []
    bench.patch("ConfigMap/held", metadata={"finalizers": None})
    assert bench.get("Namespace/web")["spec"]["finalizers"] == a.HOLD
    bench.create(a.meta(a.thing("Namespace", "held"), finalizers=a.HOLD))
    bench.delete("Namespace/held")
    bench.rests_for(5)
    assert bench.from_scratch()[0] == []


@on_bench("podgc", terminated_pod_gc_threshold=2)
def test_which_pods_are_collected(bench):
    held = {"metadata": {"finalizers": a.HOLD}}
    with bench.lagging("Node"):
        bench.create(
            a.node("a"), a.pod("safe", nodeName="node-a"), a.pod("lost", nodeName="gone", **held)
        )
        bench.rests_for(40)
        assert bench.writes[:2] == ["PATCH pods/lost/status", "DELETE pods/lost"]
    assert bench.conditions("Pod/lost") == {"DisruptionTarget": "True DeletionByPodGC"}
    assert bench.status("Pod/lost").items() > {"phase": "Failed", "observedGeneration": 1}.items()
    bench.create(a.pod("unbound", **held), a.pod("waits", **held))
    bench.delete("Pod/unbound")
    assert bench.writes == ["PATCH pods/unbound/status"]
    bench.report("Pod/safe", phase="Failed", reason="Evicted")
    [options] = bench.sent("DELETE pods/safe")
    assert (options["gracePeriodSeconds"], *options["preconditions"]) == (0, "uid")


@on_bench("resourcequota")
def test_a_quota_is_freed_by_what_upstream_notices(bench):
    def used(name="limits"):
        return bench.status(f"ResourceQuota/{name}")["used"]

    lasting = a.quota({"pods": "9"}, "lasting", scopes=["NotTerminating"])
    bench.create(a.quota({"cpu": "9"}), lasting, a.pod("abroad", namespace="kube-system"))
    bench.create(a.pod(requests={"cpu": "2"}))
    assert (used(), used("lasting"), bench.writes) == ({"cpu": "2"}, {"pods": "1"}, [])
    bench.change("Pod/p", activeDeadlineSeconds=999)
    assert used("lasting") == {"pods": "0"}
    smaller = {"name": "main", "resources": {"requests": {"cpu": "1"}}}
    bench.patch("Pod/p/resize", spec={"containers": [smaller | {"image": "ready:1"}]})
    bench.report("Pod/p", containerStatuses=[smaller])
    assert used() == {"cpu": "1"}
    bench.report("Pod/p", phase="Succeeded")
    assert used() == {"cpu": "0"}
    with bench.lagging("Pod"):
        bench.create(a.pod("q", requests={"cpu": "3"}, nodeName="node-a"))
        assert used() == {"cpu": "3"}
    bench.delete("ResourceQuota/lasting")
    bench.delete("Pod/q", grace=30)
    bench.skip(300)
    assert used() == {"cpu": "0"}


@on_bench("storage-version-migrator-controller")
def test_the_ends_of_a_migration(bench):
    def migrate(name, resource="widgets"):
        spec = {"resource": {"group": "example.com", "resource": resource}}
        bench.create(a.thing("StorageVersionMigration", name, spec=spec))
        bench.wait(1)
        return bench.conditions(f"StorageVersionMigration/{name}")

    def ended(how):
        return {
            "Running": f"False StorageVersionMigration{how}",
            how: f"True StorageVersionMigration{how}",
        }

    [first] = a.DEFINITION["spec"]["versions"]
    bench.create(a.DEFINITION)
    bench.create(*(a.thing("Widget", f"w{number}") for number in range(11)))
    bench.change(
        "CustomResourceDefinition", versions=[first | {"storage": False}, first | {"name": "v2"}]
    )
    for code in (422, 409):
        with bench.refusing("PATCH widgets/*", code):
            assert migrate(f"refused-{code}") == ended("Failed")
    with bench.refusing("PATCH widgets/*", 500):
        assert migrate("retried") == {"Running": "True StorageVersionMigrationInProgress"}
        bench.delete("StorageVersionMigration/retried")
        bench.wait(3)
    assert bench.status("CustomResourceDefinition")["storedVersions"] == ["v1", "v2"]
    assert migrate("good") == ended("Succeeded")
    assert [each["metadata"].keys() for each in bench.sent("PATCH widgets/*")] == [SAME] * 11
    assert bench.status("CustomResourceDefinition")["storedVersions"] == ["v2"]
    assert bench.status("StorageVersionMigration/good")["resourceVersion"]
    assert migrate("unknown", "gadgets") == {}
    bench.skip(26)
    bench.rests_for(2)


@on_bench("garbagecollector")
def test_dependents_stay_while_a_finalizer_holds_their_owner(bench):
    bench.create(
        a.config_map("top", finalizers=a.HOLD),
        a.config_map("lives", finalizers=["foregroundDeletion", *a.HOLD]),
        a.config_map("stays", finalizers=["orphan"]),
    )
    bench.create(*(a.config_map(f"of-{name}", blocks(name)) for name in ("top", "lives", "stays")))
    assert not bench.link.requests
    bench.delete("ConfigMap/top")
    assert not bench.link.requests
    bench.patch("ConfigMap/top", metadata={"finalizers": None})
    assert bench.writes == ["DELETE configmaps/of-top"]


@on_bench("serviceaccount", root_ca="ca")
def test_the_contents_of_a_namespace_are_restored_until_it_is_deleted(bench):
    bench.delete("ServiceAccount/default")
    assert bench.writes == ["POST serviceaccounts"]
    bench.patch(
        "ConfigMap/kube-root-ca.crt",
        metadata={"annotations": {"kubernetes.io/description": None, "note": "x"}},
    )
    assert meta.annotations(bench.get("ConfigMap/kube-root-ca.crt")).keys() == {
        "kubernetes.io/description",
        "note",
    }
    with bench.refusing("POST *"):
        bench.create(a.thing("Namespace"))
    bench.delete("Namespace/web")
    assert not bench.writes
