"""How the machine for a copy or a move is chosen."""

import pytest

from podling.controlplane.controllers.storage.copies import destinations
from podling.controlplane.controllers.storage.copies.disks import Disk
from podling.controlplane.controllers.storage.copies.groups import Group, Host, Observation, Volume
from podling.kube.objects.volume_state import Request
from tests.kube.objects.placed import record
from tests.manifests import pod

SEEN = Observation(0, {"b": Disk(), "c": Disk()})


def group(b, request=Request.NONE, pods=()):
    """A volume on the node a, with its copy on b."""
    volume = Volume("v", "local.podling.io/a/v", record(holder="b", request=request))
    return Group("a", (volume,), pods, hosts={"b": b, "c": Host()})


@pytest.mark.parametrize(
    ("b", "seen", "expected"),
    [
        (Host(), SEEN, "b"),
        (Host(is_ready=False), SEEN, "c"),
        (Host(why_unsuitable="the pod may not run there"), SEEN, "c"),
        (Host(), Observation(0, {"c": Disk()}), "c"),
    ],
)
def test_a_copy_stays_on_the_same_machine_while_the_pods_could_run_there(b, seen, expected):
    assert destinations.for_copy(group(b), seen) == expected


def test_only_an_explicit_move_puts_two_members_of_a_stateful_set_on_one_node():
    with pytest.raises(destinations.NoMachineFits, match="another member"):
        destinations.for_move(group(Host(has_sibling=True)), SEEN, "b")
    assert destinations.for_move(group(Host(has_sibling=True), Request.MOVE), SEEN, "b") == "b"


def test_only_an_explicit_move_takes_a_pod_away_from_a_host_path_that_it_writes():
    def move(request, is_written):
        mounts = [{"name": "logs", "mountPath": "/logs", "readOnly": not is_written}]
        user = pod(volumes=[{"name": "logs", "hostPath": {"path": "/srv"}}], volumeMounts=mounts)
        return destinations.for_move(group(Host(), request, (user,)), SEEN, "")

    with pytest.raises(destinations.NoMachineFits, match="also writes to the hostPath /srv"):
        move(Request.NONE, is_written=True)
    assert move(Request.MOVE, is_written=True) == move(Request.NONE, is_written=False) == "b"
