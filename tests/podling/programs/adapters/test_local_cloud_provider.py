"""Nodes that the autoscaler removes from this machine."""

import os
import random
from pathlib import Path

import pytest

from podling.cluster.layout import Layout
from podling.cluster.network import addresses
from podling.cluster.state import cluster_file
from podling.node.kubelet.volumes import node_mounts, sub_paths
from podling.programs.adapters.local_cloud_provider import ThisMachine


def test_a_sub_path_that_is_still_mounted_keeps_its_files(tmp_path: Path) -> None:
    layout, rng = Layout.at(tmp_path / "c"), random.Random(os.getpid())
    layout.create()
    cluster, listener = addresses.design(1, 1, "local", rng, lambda: rng.getrandbits(64))
    listener.close()
    cluster_file.save(cluster, layout.cluster_file)
    name = cluster.nodes[0].name
    pod = layout.data(name) / "kubelet/pods/uid"
    (pod / "0").mkdir(parents=True)
    with sub_paths.opened(tmp_path, "mine", create=True) as descriptor:
        (tmp_path / "mine/thesis").touch()
        try:
            node_mounts.bind(descriptor, pod / "0")
        except PermissionError:
            pytest.skip("needs the right to mount")
    try:
        ThisMachine(layout, lambda: 0.0)._delete(name)
    finally:
        node_mounts.release(pod)
    assert (tmp_path / "mine/thesis").exists()
    assert not layout.data(name).exists()
