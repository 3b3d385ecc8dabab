"""What the attach and detach controller reads and writes, and when."""

import pytest

from podling.kube.objects import csi_volumes, meta
from tests.controlplane.bench import Bench
from tests.twin import objects as a

DRIVER = "default.example.com"
UNIQUE = f"kubernetes.io/csi/{DRIVER}^one"
ON_A = csi_volumes.attachment_name(DRIVER, "one", "node-a")
ATTACH = "POST volumeattachments"
DETACH = f"DELETE volumeattachments/{ON_A}"
REPORT = "PATCH nodes/node-a/status"
LISTED = [{"name": UNIQUE, "devicePath": ""}]
BOUND = {"pv.kubernetes.io/bind-completed": "yes"}


@pytest.fixture
def bench():
    with Bench("attachdetach").running() as made:
        made.create(*a.nodes("ab"))
        yield made


def bind(bench, **spec):
    bench.create(a.meta(a.claim(volumeName="$NS-v"), annotations=BOUND))
    bench.create(a.volume("v", csi=a.csi(), claimRef=a.claim_ref(), **spec))


def user(letter):
    return a.pod(
        letter, volumes=[{"name": "tmp", "emptyDir": {}}, *a.uses()], nodeName=f"node-{letter}"
    )


def foreign(name=ON_A):
    """Return an attachment that another program has made."""
    spec = {"attacher": DRIVER, "nodeName": "node-a", "source": {"persistentVolumeName": "$NS-v"}}
    return a.thing("VolumeAttachment", name, spec=spec)


def attached(bench):
    return [each["spec"]["nodeName"] for each in bench.all("VolumeAttachment")]


def test_a_shared_volume_is_attached_reported_and_forgotten_node_by_node(bench):
    bind(bench, accessModes=["ReadWriteMany"])
    for letter in "ab":
        bench.create(user(letter))
        assert bench.asked == ["GET volumeattachments", f"GET nodes/node-{letter}", ATTACH]
    bench.report("VolumeAttachment/*", attached=True)
    assert bench.sent(REPORT)[0]["status"] == {"volumesAttached": LISTED}
    assert bench.told == [
        'Normal SuccessfulAttachVolume: AttachVolume.Attach succeeded for volume "default-v" '
    ]
    bench.jump(120)
    assert "timed out" in bench.events["Warning FailedAttachVolume"]
    assert bench.remembers(UNIQUE)
    bench.delete("Pod/a")
    assert bench.writes == [REPORT, DETACH]
    assert bench.sent(REPORT)[0]["status"] == {"volumesAttached": None}
    bench.delete("Pod/b")
    assert (len(bench.writes), attached(bench)) == (1, [])
    assert not bench.remembers(UNIQUE)


@pytest.mark.parametrize(("code", "warned"), [(409, False), (403, True), (500, True)])
def test_only_a_request_that_may_still_succeed_keeps_the_volume_for_a_minute(bench, code, warned):
    bind(bench)
    with bench.refusing(ATTACH, code):
        bench.create(user("a"))
        assert bool(bench.told) is warned
        bench.delete("Pod")
    bench.create(user("b"))
    if code == 500:
        bench.rests_for(58)
    assert attached(bench) == ["node-b"]


def test_the_server_has_the_last_word_on_attachments_and_nodes(bench):
    bind(bench)
    with bench.lagging("VolumeAttachment"):
        bench.create(user("a"))
        assert "podling.io/exclusive" in meta.annotations(bench.get("VolumeAttachment"))
        bench.create(user("b"))
        assert bench.asked == ["GET volumeattachments", "GET nodes/node-a", "GET nodes/node-b"]
        assert bench.timers == [(5, "REPEATING")]
        bench.delete("VolumeAttachment")
        bench.rests_for(4)
    with bench.lagging("Node"):
        bench.report("Node/node-a", volumesInUse=[UNIQUE])
        bench.delete("Pod/a")
        assert not bench.writes
        bench.delete("Node/node-a")
        bench.wait(5)
        assert bench.writes == [DETACH, ATTACH]


def test_a_volume_is_attached_only_while_it_and_its_claim_name_each_other(bench):
    bench.create(a.claim(volumeName="$NS-v"), a.claim("unbound"), a.volume("host"), user("a"))
    bench.create(
        a.volume("v", csi=a.csi(), claimRef=a.claim_ref()),
        a.volume("spare", csi=a.csi("two"), claimRef=a.claim_ref()),
        a.volume("free", csi=a.csi("three")),
    )
    assert not bench.writes
    bench.patch("PersistentVolumeClaim/data", metadata={"annotations": BOUND})
    assert bench.writes == [ATTACH]
    bench.restart()
    assert not bench.asked
    bench.create(a.thing("CSIDriver", DRIVER, spec={"attachRequired": False}))
    assert bench.writes == [DETACH]
    bench.delete("CSIDriver")
    assert bench.writes == [ATTACH]
    bench.change("PersistentVolume/*-v", claimRef={"uid": "earlier"})
    assert bench.writes == [DETACH]


def test_an_attachment_by_hand_holds_its_volume_and_no_other(bench):
    bench.create(foreign("by-hand"), user("b"))
    bind(bench)
    assert not bench.asked
    assert "Multi-Attach" in bench.events["Warning FailedAttachVolume"]
    bench.create(a.meta(foreign("other"), annotations={"podling.io/volume": f"{UNIQUE}-other"}))
    bench.delete("VolumeAttachment/by-hand")
    assert bench.writes == [ATTACH]


def test_an_attachment_of_an_earlier_controller_is_used_and_outlasts_its_volume(bench):
    bench.stop()
    bind(bench)
    bench.create(foreign(), user("a"))
    bench.report("VolumeAttachment/*", attached=True)
    bench.report("Node/node-a", volumesInUse=[f"{UNIQUE}-other", UNIQUE])
    bench.start()
    assert bench.writes == [REPORT]
    bench.patch("PersistentVolume", metadata={"finalizers": None})
    bench.delete("PersistentVolume")
    bench.restart()
    assert not bench.asked
    bench.report("Node/node-a", volumesInUse=None)
    assert bench.writes == [REPORT, DETACH]
    bench.report("Node/node-a", volumesAttached=LISTED)
    assert bench.writes == [REPORT]


def test_a_leftover_attachment_stays_while_its_node_has_the_volume_in_use(bench):
    bench.create(foreign("by-hand"))
    with bench.lagging("Node"):
        bench.report("Node/node-a", volumesInUse=[UNIQUE])
        bench.create(foreign())
        assert not bench.writes
    bench.wait(9)
    assert not bench.asked
    bench.report("Node/node-a", volumesInUse=None)
    assert bench.writes == [DETACH]


def test_a_handle_may_contain_the_separator_of_unique_names(bench):
    bench.report("Node/node-a", volumesInUse=[f"{UNIQUE}^part"])
    bench.create(foreign(csi_volumes.attachment_name(DRIVER, "one^part", "node-a")))
    assert not bench.writes
    bench.report("Node/node-a", volumesInUse=None)
    assert not attached(bench)


def test_nodes_are_left_alone_until_the_cluster_has_a_volume_of_a_driver(bench):
    bench.report("Node/node-a", volumesAttached=LISTED)
    bench.create(a.volume("host"))
    bench.patch("PersistentVolume", metadata={"finalizers": None})
    bench.delete("PersistentVolume")
    bench.jump(60)
    assert bench.status("Node")["volumesAttached"] == LISTED
    bench.create(a.volume("other", csi=a.csi("two")))
    assert bench.writes == [REPORT]
