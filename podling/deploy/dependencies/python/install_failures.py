"""Tells from uv's output why an installation has failed."""

import re
from collections.abc import Sequence
from typing import Final

from podling.deploy.dependencies.installers import SHOWN_LINES

_REFUSED: Final = (
    r"\b40[13] (Unauthorized|Forbidden)|[Mm]issing credentials|[Aa]uthentication failed"
)
_UNREACHABLE: Final = (
    r"Failed to fetch|[Nn]etwork (connectivity is|was) disabled|error sending request"
    r"|Git operation failed"
)
_NO_WHEEL: Final = (
    r"[Bb]uild failure|build environment|This error likely indicates|Failed to build|"
    r"build backend returned an error|[Tt]he built wheel|no (usable )?wheels"
    r"|(source distribution|wheel) for the current platform|(in|not )compatible with the"
)
_OTHER_PYTHON: Final = r"(requires|depends on|does not satisfy) Python"
_REMEDIES: Final = {
    _REFUSED: "Give the credentials for that index as you do for the project's own tool",
    _UNREACHABLE: "Check the network, and the address of the index",
    r"Hash mismatch": "The index has other files than were locked. Check the index, or lock again",
    _NO_WHEEL: (
        "Choose a version that has a wheel for the cluster's Python, or install an older Python on "
        "each machine. If a package must be compiled for the cluster, use a Dockerfile and --build"
    ),
    _OTHER_PYTHON: "Choose another version of that package, or install its Python on each machine",
    r"not found in the|no versions? of": (
        "Correct the requirement, or name the index that has it, for example in PIP_INDEX_URL"
    ),
}


def remedy(lines: Sequence[str]) -> str:
    fitting = (advice for sign, advice in _REMEDIES.items() if _has(lines, sign))
    return next(fitting, _REMEDIES[_NO_WHEEL] if _is_cut(lines) else "Correct the requirements")


def is_of_python(lines: Sequence[str]) -> bool:
    """Return whether the installation may work for another version of Python."""
    return _is_cut(lines) or _has(lines, f"{_NO_WHEEL}|{_OTHER_PYTHON}")


def is_on_another_index(lines: Sequence[str]) -> bool:
    """Return whether uv has missed a version because it stops at the first index with the name."""
    return _has(lines, "--index-strategy") and not _has(lines, _REFUSED)


def _is_cut(lines: Sequence[str]) -> bool:
    """Return whether the output is so long, as a compiler's is, that uv's own words are lost."""
    return len(lines) >= SHOWN_LINES


def _has(lines: Sequence[str], sign: str) -> bool:
    return re.search(sign, " ".join(" ".join(lines).split())) is not None
