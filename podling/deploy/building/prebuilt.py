"""Recognizes a project that packs the output of its own JavaScript build. Pure.

Its owner may have built it with tools and variables that a deploy lacks, so it is not built again.
"""

import posixpath
import re
from collections.abc import Sequence, Set
from typing import Final

from podling.deploy.model import is_within

_OF_THE_WEB: Final = ".js", ".mjs", ".cjs", ".css", ".html"
_OUTPUT: Final = re.compile(
    r"(?P<output>(?P<folder>.*?)/?(?<![^/])(dist|out|\.next|\.nuxt|\.output"
    # Many projects keep the scripts of their build in `build`, so more evidence is needed there.
    r"|build(?=/((index|main|server|app|bundle)\.|(static|server|assets|src)/))))/.*"
)
_SERVED: Final = "public", "static"


def output(files: Set[str], included: Sequence[str]) -> str:
    """Return the path of a build's output among a directory's packed `files`, or "".

    `included` has the paths that `--include` names.
    """
    for path in sorted(each for each in files if each.endswith(_OF_THE_WEB)):
        if named := next((each for each in included if is_within(path, each)), ""):
            return named
        if (found := _OUTPUT.fullmatch(path)) and (
            found["folder"] in _SERVED or posixpath.join(found["folder"], "package.json") in files
        ):
            return found["output"]
    return ""
