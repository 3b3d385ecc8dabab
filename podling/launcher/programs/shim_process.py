"""The shim of one node, which owns the processes of its pods and outlives the agent."""

import os
import sys
from pathlib import Path

from podling.launcher.cluster_file import SHIM_SUFFIX, Cluster
from podling.launcher.layout import Layout
from podling.node.runtime.shim.main import ShimConfig, run_shim
from podling.node.runtime.shim.shim import HiddenFolder


def run(layout: Layout, cluster: Cluster, name: str, _listener: int | None) -> int:
    """Run the shim called `name` until it is told to stop."""
    node = cluster.node(name.removesuffix(SHIM_SUFFIX))
    config = ShimConfig(
        state_dir=layout.shim_state(node.name),
        socket_path=layout.socket(name),
        hidden=HiddenFolder(str(layout.root), _programs_below(layout.root)),
    )
    return run_shim(config)


def _programs_below(root: Path) -> tuple[str, ...]:
    """What Python needs, as far as it lies in the cluster's folder."""
    paths = {os.path.abspath(path) for path in (sys.prefix, sys.base_prefix, *sys.path)}
    below = (path for path in paths if root in Path(path).parents and os.path.exists(path))
    return tuple(sorted(below))
