"""Replaces one volume with its data in a backup, and keeps what it replaces."""

import contextlib
import os
import tempfile
from functools import partial
from pathlib import Path

from podling.aiokit.files import durable_files
from podling.aiokit.files.file_trees import remove_tree
from podling.aiokit.system import os_errors
from podling.cluster.clients.admin_client import AdminClient
from podling.cluster.layout import Layout
from podling.cluster.state.cluster_file import Cluster
from podling.cluster.user_ids import user_namespace
from podling.kube import kinds
from podling.kube.objects import meta, own_volumes
from podling.kube.objects.errors import NotFound
from podling.kube.objects.volume_state import Mark
from podling.node.volume_marks import VolumeMarks
from podling.operate.backups import backup_files, filling
from podling.operate.backups.backup_files import BackupError
from podling.operate.backups.saved_volumes import Volume
from podling.operate.volumes.capture import writers


def replace(
    layout: Layout, cluster: Cluster, claim: str, path: Path, passphrase: bytes
) -> Path | None:
    """Restore a claim's volume, and return where its former data is, if it had any.

    Raises LauncherError, and the errors of `AdminClient`.
    """
    backup_files.check_beginning(path)
    with backup_files.scratch_folder(layout) as scratch:
        backup = backup_files.extract(path, scratch, passphrase)
        saved = {name: folder for folder, name in backup.contents.volumes.items()}
        if why := backup.contents.failed_volumes.get(claim):
            raise BackupError(f"{path} lacks the volume {claim}, which was not saved: {why}")
        if claim not in saved:
            others = ", ".join(sorted(saved)) or "none"
            raise BackupError(f"{path} lacks the volume {claim}; its volumes are: {others}")
        try:
            own_volumes.source_of(saved[claim])
        except ValueError as error:
            raise BackupError(f"{path} is damaged: {error}") from None
        if cluster.replicas:
            folder = _folder_of(layout, claim)
        else:  # A machine that is only a node may not read claims.
            folder = _own_folder(layout, cluster, saved[claim])
        node = Volume(folder, claim).node
        if cluster.machine and node not in ("", *(each.name for each in cluster.nodes)):
            raise BackupError(f"{claim} belongs to the node {node}: run this on its machine")
        if cluster.replicas and (layout.volumes / folder).exists():
            _check_unused(layout, claim)
        has_marks = bool(node and cluster.machine and not cluster.strict)
        swap = partial(_swap, layout, backup.plain, saved[claim], folder, has_marks)
        return user_namespace.call(layout, swap)


def _folder_of(layout: Layout, claim: str) -> str:
    client, (namespace, _, name) = AdminClient.of(layout), claim.partition("/")
    try:
        found = client.request("GET", kinds.PERSISTENT_VOLUME_CLAIM.path(namespace, name))
    except NotFound:
        raise BackupError(
            f"there is no claim {claim}: create it, start a pod that uses it, and stop that again"
        ) from None
    if not (bound := found["spec"].get("volumeName")):
        raise BackupError(f"{claim} has no volume yet: start a pod that uses it, and stop it again")
    volume = client.request("GET", kinds.PERSISTENT_VOLUME.path(name=bound))
    try:
        return own_volumes.folder(volume["spec"]["csi"])
    except KeyError, ValueError:
        raise BackupError(f"{claim} is not bound to one of Podling's own volumes") from None


def _check_unused(layout: Layout, claim: str) -> None:
    namespace, _, name = claim.partition("/")
    for pod in AdminClient.of(layout).request("GET", kinds.POD.path(namespace))["items"]:
        sources = (each.get("persistentVolumeClaim") for each in pod["spec"].get("volumes") or ())
        has_ended = (pod.get("status") or {}).get("phase") in ("Succeeded", "Failed")
        if not has_ended and any(each and each["claimName"] == name for each in sources):
            raise BackupError(
                f"the pod {meta.name(pod)} uses {claim}. Scale its workload to zero for "
                "the restore, and up again afterward, for example with: "
                f"podling kubectl -n {namespace} scale deployment/NAME --replicas 0"
            )


def _own_folder(layout: Layout, cluster: Cluster, saved: str) -> str:
    """Return the volume's directory as far as this disk tells. It may have moved here since."""
    if Volume(saved, "").node:
        for node in cluster.nodes:
            folder = own_volumes.folder_on(node.name, saved)
            if VolumeMarks(layout.volumes).read(folder):
                return folder
    return saved


def _swap(layout: Layout, backup: Path, saved: str, folder: str, has_marks: bool) -> Path | None:
    target, marks = layout.volumes / folder, VolumeMarks(layout.volumes)
    try:
        durable_files.make_folder(target.parent, 0o755)
        prefix = f".replaced-{target.name}."
        for each in target.parent.iterdir():
            if each.name.startswith(prefix) and not os.path.lexists(each / "volume"):
                remove_tree(each)  # A restore was killed before it replaced anything.
        aside = Path(tempfile.mkdtemp(prefix=prefix, dir=target.parent))
        new, former = aside / "new", aside / "volume"
        try:
            filling.fill_volumes(backup, {saved: new})
            with marks.locked() if has_marks else contextlib.nullcontext():
                if (exists := os.path.lexists(target)) and writers.pods(layout, [folder]):
                    raise BackupError("a pod on this machine has the volume: stop it first")
                if has_marks:  # First, so that the older files never replace the volume's copy.
                    marks.write(folder, Mark(""))
                if exists:
                    durable_files.move(target, former)
                durable_files.move(new, target)
        finally:
            if not os.path.lexists(former):
                remove_tree(aside)
    except OSError as error:
        raise BackupError(os_errors.describe(error)) from None
    return former if exists else None
