"""The text of `podling up --extra-mount`. Pure."""

import re
from pathlib import Path

from podling.node.host_paths import Mount

_ENTRY = re.compile(r"([a-z0-9.-]+):(/[^=\0]*)=(/[^\0]*?)(:ro)?")


def parse(text: str) -> dict[str, list[Mount]]:
    """Parse comma-separated entries into the mounts of each node. Raises ValueError."""
    found: dict[str, list[Mount]] = {}
    for entry in filter(None, text.split(",")):
        if (match := _ENTRY.fullmatch(entry)) is None:
            raise ValueError(f"{entry!r} is not NODE:PATH=SOURCE[:ro] with absolute paths")
        found.setdefault(match[1], []).append(Mount(Path(match[2]), Path(match[3]), bool(match[4])))
    return found


def entry(node: str, mount: Mount) -> str:
    """Return the text of one mount. Raises ValueError if its paths cannot be expressed."""
    text = f"{node}:{mount.path}={mount.source}{':ro' if mount.read_only else ''}"
    if "," in text or parse(text) != {node: [mount]}:
        raise ValueError("use paths without a comma or an equals sign")
    return text
