"""The holders of a router find it through their notes. Here one process is all of them."""

import os
from contextlib import closing

import pytest

from podling.node.network import shared_router
from podling.node.network.shared_router import acquire, borrow
from tests.node.network import judges
from tests.node.network.conftest import NETWORK, ip


@pytest.fixture
def folder(machine, tmp_path):
    with judges.no_descriptor_left():
        yield tmp_path / "run" / "network"


def add_stale_notes(folder):
    for number, text in enumerate(["0 0\n", "", "damaged"] * 3):
        (folder / str(2**22 + number)).write_text(text)  # No PID is that high.


def test_later_holders_and_borrowers_get_the_same_router(folder):
    assert borrow(NETWORK, folder) is None
    with closing(acquire(NETWORK, folder)) as first:
        shared_router.check_sharing(folder)
        add_stale_notes(folder)
        for get in (borrow, acquire):
            with closing(get(NETWORK, folder)) as second:
                assert os.path.samefile(first.namespace.path, second.namespace.path)
                second.put_rules()


def test_notes_of_ended_holders_and_of_reused_descriptors_are_dropped(folder):
    folder.mkdir(parents=True)
    add_stale_notes(folder)
    (folder / str(os.getpid())).write_text("1 0\n2 0\n")
    with pytest.raises(OSError, match=r"9\] the file descriptor now refers to another file$"):
        shared_router.check_sharing(folder)
    assert borrow(NETWORK, folder) is None
    shared_router.enter_host(folder)
    acquire(NETWORK, folder).close()
    assert {each.name for each in folder.iterdir()} == {"lock", str(os.getpid())}


def test_a_router_that_cannot_be_copied_is_not_replaced(folder):
    with closing(acquire(NETWORK, folder)) as first:
        link = first.link
        for spare in range(4):
            with (
                pytest.raises(OSError, match="Too many open files"),
                judges.no_new_descriptors(spare),
            ):
                acquire(NETWORK, folder)
            shared_router.check_sharing(folder)
            assert first.link == link


@pytest.mark.parametrize("name", ["é", "x" * 250], ids=["accent", "long"])
def test_a_cluster_neither_takes_nor_removes_what_is_not_its_own(folder, name):
    alias = str(folder / name).replace("é", r"\xe9")[-200:]
    with closing(acquire(NETWORK, folder / name)):
        with pytest.raises(FileExistsError) as raised:
            acquire(NETWORK, folder / "other")
        assert raised.value.strerror == f"it is in use by another cluster ({alias})"
        ip(f"link set lo alias {alias}", "route add 10.44.7.0/24 dev lo")
        shared_router.remove_links(folder / name)
        assert "podling10-44" not in judges.links()
    with pytest.raises(FileExistsError, match=r"17\] the machine has a route to 10.44.7.0/24$"):
        acquire(NETWORK, folder)


def test_without_root_all_holders_move_to_a_host_of_their_own(folder, machine, monkeypatch):
    monkeypatch.setenv("PODLING_ROOTLESS_UID", "1000")
    with closing(acquire(NETWORK, folder)):
        assert "UP" in judges.links()["lo"]["flags"]
        assert judges.sysctl("ipv4/ping_group_range") == "0 2147483647"
        for enter in (shared_router.enter_host, lambda at: acquire(NETWORK, at).close()):
            with machine.entered():
                assert "podling10-44" not in judges.links()
                enter(folder)
                assert "podling10-44" in judges.links()
