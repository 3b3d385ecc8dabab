"""Lets the pods of expired leases run on the last machine that is left, without a quorum."""

from collections.abc import Callable, Collection

from podling.cluster.layout import Layout
from podling.node import lease_files
from podling.node.lease_files import LeaseFile, Stage


def expired(layout: Layout) -> list[str]:
    """Return the directories whose lease has expired, and is not known to have been taken over."""
    return [folder for folder, file in lease_files.opened(layout.volumes) if _has_expired(file)]


def serve(layout: Layout, folders: Collection[str], prepare: Callable[[str], object]) -> list[str]:
    """Let the pods of these directories run, and return those whose lease was still expired.

    `prepare` is called for each before its pods can start, once its lease is never renewed again.
    The agent ends such a lease as soon as there is a quorum. Raises OSError.
    """
    served = []
    for folder, file in lease_files.opened(layout.volumes):
        if folder in folders and _has_expired(file):
            file.enter(Stage.LEAVING)
            prepare(folder)
            if file.read().stage is Stage.LEAVING:
                file.enter(Stage.ALONE)
                served.append(folder)
    return served


def problems(layout: Layout) -> list[str]:
    """Return what `podling status` says about this machine's leases if there is no quorum."""
    files = lease_files.opened(layout.volumes)
    if not (count := sum(_has_expired(file) for _, file in files if file.agent())):
        return []
    command = " ".join([*layout.program(), "volume", "serve-alone"])
    return [
        f"the pods of {count} volume(s) are stopped, because another machine may have taken over. "
        f"If all other machines are turned off, let them run here: {command}"
    ]


def _has_expired(file: LeaseFile) -> bool:
    stage = file.read().stage
    return stage is Stage.LEAVING or (stage is Stage.HELD and not file.remaining())
