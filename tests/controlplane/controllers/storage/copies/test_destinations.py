"""Where neither a copy nor a volume may go."""

import pytest

from podling.controlplane.controllers.storage.copies import destinations
from podling.controlplane.controllers.storage.copies.disks import Disk
from podling.controlplane.controllers.storage.copies.groups import Group, Host, Seen, Volume
from podling.kube.objects.volume_placement import Request
from tests.kube.objects.placed import record
from tests.manifests import pod

SEEN = Seen(0, {"b": Disk(), "c": Disk()})


def group(b, request=Request.NONE, pods=()):
    """A volume on the node a, with its copy on b."""
    volume = Volume("v", "local.podling.io/a/v", record(holder="b", request=request))
    return Group("a", (volume,), pods, hosts={"b": b, "c": Host()})


@pytest.mark.parametrize(
    ("b", "seen", "expected"),
    [
        (Host(), SEEN, "b"),
        (Host(is_ready=False), SEEN, "c"),
        (Host(refusal="the pod may not run there"), SEEN, "c"),
        (Host(), Seen(0, {"c": Disk()}), "c"),
    ],
)
def test_a_copy_stays_with_its_holder_while_the_pods_could_use_it_there(b, seen, expected):
    assert destinations.for_copy(group(b), seen) == expected


def test_only_a_request_brings_two_members_of_a_stateful_set_together():
    with pytest.raises(destinations.Nowhere, match="another member"):
        destinations.for_move(group(Host(has_sibling=True)), SEEN, "b")
    assert destinations.for_move(group(Host(has_sibling=True), Request.MOVE), SEEN, "b") == "b"


def test_only_a_request_parts_a_pod_from_a_host_path_that_it_writes():
    def move(request, is_written):
        mounts = [{"name": "logs", "mountPath": "/logs", "readOnly": not is_written}]
        user = pod(volumes=[{"name": "logs", "hostPath": {"path": "/srv"}}], volumeMounts=mounts)
        return destinations.for_move(group(Host(), request, (user,)), SEEN, "")

    with pytest.raises(destinations.Nowhere, match="also writes to the hostPath /srv"):
        move(Request.NONE, is_written=True)
    assert move(Request.MOVE, is_written=True) == move(Request.NONE, is_written=False) == "b"
