"""Where a container sees its packed code, and the mounts that lie in it.

Code that lies elsewhere than /app is mounted at both paths, and so is each volume below it. A
symbolic link would be simpler, but the shim of the previous release cannot make one.
"""

import os
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path

from podling.node import container_notes
from podling.node.cripb import api_pb2 as cri
from podling.node.images.overlay import Overlay, is_directory, resolve
from podling.node.runtime.cri.records import ContainerRecord
from podling.node.runtime.packed_label import APP


def of(config: cri.ContainerConfig) -> list[str]:
    """Return the paths of the code, the one that the pod has asked for first."""
    return [*dict.fromkeys((config.annotations.get(container_notes.CODE_AT, APP), APP))]


def target(mount: cri.Mount) -> Path:
    return Path(os.path.normpath(f"/{mount.container_path.lstrip('/')}"))


def mirror_mounts(record: ContainerRecord) -> None:
    """Repeat each mount in one path of the code in the other."""
    own, app = Path(of(record.config)[0]), Path(APP)
    taken = set(map(target, record.config.mounts))
    for mount in list(record.config.mounts):
        path = target(mount)
        if path.is_relative_to(own):
            other = app / path.relative_to(own)
        elif app in path.parents and app not in own.parents:
            other = own / path.relative_to(app)
        else:
            continue
        if other not in taken:
            record.config.mounts.append(mount)
            record.config.mounts[-1].container_path = str(other)
            if layers := record.image_volumes.get(mount.container_path):
                record.image_volumes = {**record.image_volumes, str(other): layers}


def mount_points(
    mounts: Iterable[cri.Mount], image_volumes: Mapping[str, Sequence[str]], place: str | Path
) -> dict[Path, bool]:
    """Return the relative path of each mount below `place`, and whether it is a directory."""
    found = {}
    for mount in mounts:
        if Path(place) in target(mount).parents:
            source = os.path.realpath(mount.host_path)
            if layers := image_volumes.get(mount.container_path):
                image = Overlay([*map(Path, layers)])
                source = image.visible(resolve(mount.image_sub_path, image.link_at)) or ""
            found[target(mount).relative_to(place)] = is_directory(source)
    return found


def make_mount_points(copy: Path, points: Mapping[Path, bool]) -> None:
    """Create what is missing in a copy that no container is using. Raises OSError."""
    for name, is_folder in points.items():
        path = Path(os.path.realpath(copy / name))
        if path.is_relative_to(copy.resolve()) and not os.path.lexists(path):
            for each in reversed((path, *path.parents) if is_folder else path.parents):
                if not each.exists():
                    each.mkdir()
                    each.chmod(0o755)
            if not is_folder:
                path.touch()
