"""The contract of `Disks`, carried out in this process and without agents."""

import contextlib

import pytest

from podling.operate.volumes.capture.journal import Watches
from podling.operate.volumes.replication import arriving, directories, messages
from podling.operate.volumes.replication.sender import Sender
from tests.contract.disks import NODES, DisksContract
from tests.podling.operate.volumes.agent.disk_rig import Directories
from tests.podling.operate.volumes.families import Family
from tests.podling.operate.volumes.replication.pair import machine, transfer


@contextlib.contextmanager
def refusing():
    try:
        yield
    except (OSError, ValueError) as error:
        raise messages.error_reply(error).error() from error


class DirectRig(Directories):
    """A `Rig` that is its own `Disks`."""

    def __init__(self, top):
        self.layouts = {node: machine(top / node) for node in NODES}
        self.disks = self

    def members(self):
        return NODES

    async def look(self, node, folders=None):
        return directories.look(self.layouts[node], node, folders)

    async def adopt(self, node, folder, identity):
        with refusing():
            directories.adopt(self.layouts[node], folder, identity)

    async def copy(self, order):
        with refusing():
            owner, folders = self.layouts[order.owner], [each.folder for each in order.sources]
            with contextlib.closing(Sender(owner, folders, Family(), Watches(0))) as sender:
                return transfer(owner, self.layouts[order.holder], order, sender)

    async def arrive(self, node, arrival):
        with refusing():
            return arriving.arrive(self.layouts[node], arrival)

    async def drop_copy(self, node, name, replica, *, sets_aside):
        arriving.drop(self.layouts[node], name, replica, sets_aside=sets_aside)

    async def drop_directory(self, node, folder, mark, *, sets_aside):
        directories.drop(self.layouts[node], folder, mark, sets_aside=sets_aside)


@pytest.fixture
def rig(tmp_path):
    return DirectRig(tmp_path)


class TestDirectOrders(DisksContract):
    # Only the agents know which machine has failed.
    test_a_failed_copy_says_whether_the_receiving_machine_is_at_fault = None
    # Only the agents keep transfers open, and remember sizes.
    test_a_following_copy_gets_changes_without_another_request = None
    test_a_following_copy_of_an_idle_volume_stays_recent_and_keeps_its_version = None
    test_a_copy_without_an_interval_does_not_follow_but_has_an_age_and_a_size = None
    test_a_request_about_one_volume_ends_the_following_of_all_that_go_with_it = None
    test_a_following_copy_is_not_replaced_by_an_emptied_or_missing_volume = None
    test_the_last_copy_before_a_move_takes_over_from_a_following_one = None
