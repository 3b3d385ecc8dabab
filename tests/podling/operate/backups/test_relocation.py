"""A cluster moves to other addresses with its objects, or it stays as it was."""

from random import Random

import pytest

from podling.cluster.errors import LauncherError
from podling.cluster.state import cluster_file
from podling.operate.backups import relocation
from tests.podling.operate.backups import stores


def test_objects_and_settings_follow_and_mere_mentions_are_pointed_out(stopped):
    stopped.change(api_port=6443)
    stopped.change(allow_from="127.1.64.0/18,192.0.2.0/24", load_balancer_pool="127.1.128.0/28")
    said = []
    relocation.relocate(stopped.layout, Random(), said.append)
    moved = cluster_file.load(stopped.layout.cluster_file)
    prefix = moved.network.removesuffix(".0.0/16")
    assert prefix != "127.1"
    assert (moved.api_address, moved.dns_address) == (f"{prefix}.0.1", f"{prefix}.0.10")
    assert (moved.replicas[0].address, moved.nodes[0].address) == (f"{prefix}.1.1", f"{prefix}.2.1")
    assert moved.allow_from == f"{prefix}.64.0/18,192.0.2.0/24"
    assert moved.load_balancer_pool == f"{prefix}.128.0/28"
    assert not moved.established, "a replica without a log would count as having lost its data"
    _, objects = stores.read(stopped.layout)
    assert objects[stores.SERVICE]["spec"]["clusterIP"] == f"{prefix}.0.20"
    assert objects[stores.NOTE] == stores.OBJECTS[stores.NOTE]
    assert said[0].startswith("warning: these objects name") and said[0].endswith("note")
    assert not stopped.layout.new_addresses.exists()


@pytest.mark.parametrize("obstacle", ["link", "damage", "machines"])
def test_a_cluster_that_cannot_move_stays_as_it_was(served, tmp_path, obstacle):
    store = served.layout.data("replica-1")
    if obstacle == "link":
        store.symlink_to(tmp_path)
    elif obstacle == "damage":
        store.mkdir()
    else:
        served.join()
    reason = "has not moved" if obstacle == "damage" else "cannot move in place"
    with pytest.raises(LauncherError, match=reason):
        relocation.relocate(served.layout, Random(), print)
    assert cluster_file.load(served.layout.cluster_file) == served.cluster
    assert not served.layout.new_addresses.exists()
