"""Records when each volume was last saved whole, in annotations of its PersistentVolume.

A project's own backups have another annotation, so that they cannot hide that the cluster's have
stopped. A machine also keeps the times in a file, because it can back up a cluster that is down.
"""

import contextlib
from collections.abc import Iterable
from typing import Final

import msgspec

from podling.cluster.clients.admin_client import AdminClient
from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.cluster.private_files import write_private
from podling.diagnosis.local_volumes import LAST_BACKUP
from podling.kube import kinds
from podling.kube.objects import meta, own_volumes, timestamps
from podling.kube.objects.errors import ApiError, NotFound
from podling.kube.objects.meta import Object

SECONDS: Final = 5.0


def key(folder: str) -> str:
    """Return the part of a volume's directory that a move does not change."""
    return folder.rpartition("/")[2]


def patch(annotation: str, began: float) -> Object:
    return {"metadata": {"annotations": {annotation: timestamps.format_time(began)}}}


def load(layout: Layout, volumes: Iterable[Object] = ()) -> dict[str, float]:
    """Return the Unix time at which each volume's last backup with the cluster began, by `key`."""
    found: dict[str, float] = {}
    with contextlib.suppress(OSError, msgspec.DecodeError):
        found = msgspec.json.decode(layout.last_backups.read_bytes(), type=dict[str, float])
    for volume in volumes:
        with contextlib.suppress(KeyError, ValueError):
            time = timestamps.parse_time(meta.annotations(volume)[LAST_BACKUP])
            name = _key_of(volume)
            found[name] = max(time, found.get(name, time))
    return found


def note(layout: Layout, folders: Iterable[str], began: float) -> None:
    """Record the time of a finished backup for its volumes. A failure to record it is ignored."""
    if not (saved := dict.fromkeys(map(key, folders), began)):
        return
    with contextlib.suppress(OSError):
        write_private(layout.last_backups, msgspec.json.encode(load(layout) | saved))
    with contextlib.suppress(OSError, LauncherError, ApiError):
        api, kind = AdminClient.of(layout), kinds.PERSISTENT_VOLUME
        for volume in api.request("GET", kind.path(), timeout=SECONDS)["items"]:
            with contextlib.suppress(KeyError, ValueError, NotFound):
                api.request(
                    "PATCH",
                    kind.path(name=meta.name(volume)),
                    patch(LAST_BACKUP, saved[_key_of(volume)]),
                    content_type="application/merge-patch+json",
                    timeout=SECONDS,
                )


def _key_of(volume: Object) -> str:
    """Raises KeyError or ValueError for a volume that is not one of Podling's own."""
    return key(own_volumes.folder(volume["spec"]["csi"]))
