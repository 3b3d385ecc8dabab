"""Compares the version of a stand-in with the one in its image's tag."""

import functools
import os
import re
import subprocess
from typing import Final

from podling.node.runtime.official_images.catalogue import OfficialImage
from podling.node.runtime.official_images.stand_in import NotInstalled, find_program

ASK_SECONDS: Final = 10.0


def of_tag(name: str) -> str:
    """Return the version with which an image's tag begins, or "" for a tag such as `latest`."""
    tag = name.partition("@")[0].rpartition("/")[2].partition(":")[2]
    found = re.match(r"\d+(\.\d+)*", tag)
    return found[0] if found else ""


def mismatch(image: OfficialImage, name: str, search_path: str) -> str:
    """Return how the stand-in differs from the tag of `name`, or "". This may run the program."""
    wanted = of_tag(name)
    if not wanted or image.name == "pause":
        return ""
    if not image.version_option:
        return f"the shell and tools of this node are not those of {image.name} {wanted}"
    try:
        program = find_program(image, name, search_path)
        installed = _ask(program, image.version_option, os.stat(program).st_mtime_ns)
    except NotInstalled:
        return ""  # The container does not start, and its status says what to install.
    except (OSError, subprocess.TimeoutExpired):
        installed = ""
    if not installed:
        return f"the version of this node's {image.name} is unknown, and may not be {wanted}"
    matches = f"{installed}.".startswith(f"{wanted}.")
    return "" if matches else f"{program} of this node has version {installed}, not {wanted}"


@functools.lru_cache(maxsize=32)
def _ask(program: str, option: str, _modified: int) -> str:
    """Return a program's version. `_modified` makes the cache notice an upgrade."""
    done = subprocess.run(
        [program, option],
        stdin=subprocess.DEVNULL,
        capture_output=True,
        timeout=ASK_SECONDS,
        check=False,
    )
    found = re.search(rb"\d+(\.\d+)+", done.stdout + done.stderr)
    return found[0].decode() if found and not done.returncode else ""
