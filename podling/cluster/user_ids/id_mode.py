"""Decides whether a cluster has subordinate IDs (`podling up --user-ids`), and records that."""

import contextlib
import os

from podling.cluster import real_nodes
from podling.cluster.config.settings import AUTO_IDS, SINGLE_ID, SUBORDINATE_IDS
from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.cluster.user_ids import id_ranges, subordinate_ids, user_namespace
from podling.cluster.user_ids.id_ranges import IdsUnavailable
from podling.cluster.user_ids.subordinate_ids import SubordinateIds
from podling.node.images.layer_folders import LayerFolders


def settle(layout: Layout, wanted: str = AUTO_IDS, *, running: bool = False) -> None:
    """Give the directory the wanted IDs, or check those that it has. Raises LauncherError.

    `auto` takes subordinate IDs if the user has them, unless a cluster is there already.
    """
    if wanted == SUBORDINATE_IDS:
        real_nodes.require(f"--user-ids {wanted}")
    if os.geteuid() == 0 or not real_nodes.are_possible():
        return
    if former := subordinate_ids.load(layout):
        if wanted == SINGLE_ID:
            raise LauncherError(
                f"--user-ids {SINGLE_ID}: the images and volumes in {layout.root} belong to "
                "subordinate IDs; leave out that flag, or choose another --dir"
            )
        if not running:
            _renew(layout, former)
    elif wanted == SUBORDINATE_IDS:
        if running:
            raise LauncherError(f"--user-ids {wanted} restarts every pod; first run: podling down")
        try:
            _begin(layout)
        except IdsUnavailable as error:
            raise LauncherError(f"--user-ids {wanted}: {error}; see: podling doctor") from None
    elif wanted == AUTO_IDS and not layout.cluster_file.exists():
        with contextlib.suppress(IdsUnavailable):  # `up` lists it among the machine's limits.
            _begin(layout)


def _begin(layout: Layout) -> None:
    ids = subordinate_ids.granted()
    # Layers that were unpacked with one ID have lost their owners. `up` unpacks them again.
    LayerFolders(layout.image_store).collect(kept=set())
    subordinate_ids.save(ids, layout)


def _renew(layout: Layout, former: SubordinateIds) -> None:
    """Add the ranges that the user has been granted since, and check that the former still work."""
    with contextlib.suppress(IdsUnavailable):
        ids = subordinate_ids.granted()
        if id_ranges.extends(ids.uids, former.uids) and id_ranges.extends(ids.gids, former.gids):
            if ids != former:
                subordinate_ids.save(ids, layout)
            return
    try:
        os.close(former.create_namespace())
    except IdsUnavailable as error:
        raise user_namespace.lost_ids(layout, former, error) from None
