"""What is written for a pod's volumes, and what ends the wait. The test is their controller."""

from dataclasses import replace

from podling.controlplane.scheduler.node_info import node_facts
from podling.controlplane.scheduler.plugins.plugin import ClaimChange
from podling.controlplane.scheduler.plugins.volume_binding import NO_VOLUMES, filter_reasons
from podling.controlplane.scheduler.profiles import Profile
from podling.kube.objects import meta
from tests.controlplane.scheduler.objects import a_pod, a_profile, mounts
from tests.twin import objects as a

CLAIM = "PersistentVolumeClaim"
VOLUME = "PersistentVolume"
SELECTED = {"volume.kubernetes.io/selected-node": "node-a"}
PROVISIONING = a.storage_class("example.com/disk", late=True)


def offer(bench, *names):
    """Make a free volume on each of these nodes."""
    for name in names:
        bench.create(a.volume(name, on=f"node-{name}"))
        bench.report(f"{VOLUME}/default-{name}", phase="Available")


def complete(bench, claim, volume):
    done = {"annotations": {"pv.kubernetes.io/bind-completed": "yes"}}
    bench.patch(f"{CLAIM}/{claim}", metadata=done, spec={"volumeName": f"default-{volume}"})


def erase(bench, target):
    bench.patch(target, metadata={"finalizers": None})
    bench.delete(target)


def nodes_for(bench, claim):
    found = bench.binder.listers.volumes_of(a_pod(volumes=mounts(claim)))
    return found.refusal or "".join(
        n for n in "ab" if not filter_reasons(found, node_facts(a.node(n)))
    )


def test_a_pod_waits_until_all_its_claims_are_bound_however_the_caches_lag(binding):
    binding.create(PROVISIONING, *map(a.claim, "xyz"), a.pod(volumes=mounts(*"xyz")))
    offer(binding, "a")
    assert binding.reserve(profile=Profile(())) == []
    with binding.lagging(CLAIM), binding.lagging(VOLUME):
        binding.pre_bind(p=binding.reserve())
        assert binding.writes == [
            "PUT persistentvolumes/default-a",
            "PATCH persistentvolumeclaims/y",
            "PATCH persistentvolumeclaims/z",
        ]
        assert binding.sent("PATCH *") == [{"metadata": {"annotations": SELECTED}}] * 2
    assert binding.get(VOLUME)["spec"]["claimRef"]["uid"] == meta.uid(binding.get(f"{CLAIM}/x"))
    binding.create(a.volume("y"))
    for claim, volume in ("yy", "xa", "zz"):
        complete(binding, claim, volume)
        assert binding.outcomes == {"p": "waits"}
    binding.create(a.volume("z"))
    assert binding.outcomes == {"p": "done"}
    assert binding.reserve() == []
    assert binding.binder.listers.volumes_of(a_pod()) is NO_VOLUMES


def test_a_promised_volume_belongs_to_its_claim_until_the_write_fails(binding):
    binding.create(a.storage_class(late=True), *map(a.claim, "xy"), a.pod(volumes=mounts("x")))
    offer(binding, "a", "b")
    steps = binding.reserve()
    assert [nodes_for(binding, claim) for claim in "xy"] == ["a", "b"]
    with binding.refusing("PUT *"):
        binding.pre_bind(p=steps)
    assert binding.outcomes == {"p": "no"}
    assert [nodes_for(binding, claim) for claim in "xy"] == ["ab", "ab"]
    binding.pre_bind(p=binding.reserve(), partner=binding.reserve())
    assert binding.writes == ["PUT persistentvolumes/default-a"]
    complete(binding, "x", "b")
    elsewhere = (
        'pv "default-b" node affinity doesn\'t match node "node-a": no matching NodeSelectorTerms'
    )
    assert binding.outcomes == {"p": elsewhere, "partner": elsewhere}


def test_a_selected_node_holds_for_all_users_of_the_claim_until_the_wait_ends(binding):
    binding.create(PROVISIONING, a.claim("x"), a.pod(volumes=mounts("x")))
    steps = binding.reserve()
    assert nodes_for(binding, "x") == "a"
    binding.pre_bind(p=steps)
    binding.patch(CLAIM, metadata={"annotations": None})
    assert binding.outcomes == {"p": 'provisioning failed for PVC "x"'}
    assert nodes_for(binding, "x") == "ab"
    binding.pre_bind(p=binding.reserve(profile=replace(a_profile(), volume_bind_timeout=7)))
    binding.wait(6)
    assert binding.outcomes == {"p": "waits"}
    binding.wait(1)
    assert binding.outcomes == {"p": "context deadline exceeded"}


def test_a_claim_of_the_same_name_is_no_substitute(binding):
    binding.create(PROVISIONING, a.claim("x"), a.pod(volumes=mounts("x")))
    for free, problem in (("", "was replaced in the meantime"), ("a", "not found")):
        offer(binding, *free)
        steps = binding.reserve()
        erase(binding, CLAIM)
        assert nodes_for(binding, "x") == 'persistentvolumeclaim "x" not found'
        binding.create(a.claim("x"))
        binding.pre_bind(p=steps)
        assert binding.outcomes == {"p": f'persistentvolumeclaim "x" {problem}'}
        binding.patch(CLAIM, metadata={"annotations": None})


def test_the_wait_ends_when_the_volume_or_the_claim_is_lost(binding):
    binding.create(a.storage_class(late=True), a.claim("x"), a.pod(volumes=mounts("x")))
    offer(binding, "a", "b")
    reset = 'ClaimRef got reset for pv "default-a"'
    for node, lose, problem in (
        ("a", lambda: binding.change(VOLUME, claimRef=None), reset),
        ("a", lambda: erase(binding, VOLUME), reset),
        ("b", lambda: binding.delete(CLAIM), 'persistentvolumeclaim "x" is being deleted'),
    ):
        binding.pre_bind(p=binding.reserve(node=node))
        assert binding.outcomes == {"p": "waits"}
        lose()
        assert binding.outcomes == {"p": problem}


def test_the_wait_ends_when_the_claim_vanishes(binding):
    binding.create(PROVISIONING, a.claim("x"), a.pod(volumes=mounts("x")))
    binding.pre_bind(p=binding.reserve())
    erase(binding, CLAIM)
    assert binding.outcomes == {"p": 'persistentvolumeclaim "x" not found'}


def test_anything_new_may_help_a_pod_and_so_may_the_end_of_a_limit(binding):
    limits = a.thing("CSINode", spec={"drivers": []})
    for obj in (a.claim(), a.volume("v"), a.storage_class(), limits):
        binding.create(obj)
        assert binding.changes == [ClaimChange("default/data" if obj["kind"] == CLAIM else "")]
        erase(binding, obj["kind"])
        assert binding.changes == ([ClaimChange("")] if obj is limits else [])


def test_the_wait_ends_when_the_claim_selects_another_node(binding):
    binding.create(PROVISIONING, a.claim("x"), a.pod(volumes=mounts("x")))
    binding.pre_bind(p=binding.reserve())
    binding.patch(CLAIM, metadata={"annotations": {"volume.kubernetes.io/selected-node": "node-b"}})
    assert binding.outcomes == {"p": 'provisioning failed for PVC "x"'}
    assert nodes_for(binding, "x") == "b"
