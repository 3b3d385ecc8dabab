"""Removes the logins from the URLs in the files that name a project's dependencies.

The dependencies are installed before they are packed, so no pod needs these logins. The files
themselves must stay, since programs read their own version or scripts from them.
"""

import json
import re
from pathlib import Path
from typing import Final

_LOGIN: Final = r"""(?![^/\s"':]*:?\$[^/\s"':@]*@)[^/\s"']+@"""
"""A user with a password, or a token. A variable in place of the secret is no login."""
_ANYWHERE: Final = re.compile(rf"(https?://){_LOGIN}")
_PACKAGE: Final = re.compile(
    rf'("git\+https?://|"https?://(?=[^"\s]*\.(?:git|tgz|tar\.gz)[#"])){_LOGIN}'
)
"""Other URLs in `package.json` may be settings of the application."""
_REQUIRED: Final = re.compile(rf"(?m)^(Requires-Dist: .*?https?://){_LOGIN}")
_LISTS: Final = re.compile(
    r"((requirements|constraints)[^/]*|/requirements/[^/]+)\.(txt|in)$"
    r"|/(pyproject\.toml|pylock[^/]*\.toml|Pipfile|(Pipfile|poetry|pdm|uv|yarn)\.lock"
    r"|\.?package-lock\.json|npm-shrinkwrap\.json|(pnpm-|\.pnpm/)lock\.yaml|\.modules\.yaml"
    r"|\.yarn-integrity|\.yarn-state\.yml|direct_url\.json)$"
)
_ENDINGS: Final = ".txt", ".in", ".toml", "Pipfile", ".lock", ".json", ".yaml", ".yml", "-integrity"


def removed_from(path: str) -> bytes | None:
    """Return a file's content without its logins, or None if there are none to remove."""
    if not (pattern := _pattern(path)):
        return None
    data = Path(path).read_bytes()
    encoding = json.detect_encoding(data)  # PowerShell saves the output of `pip freeze` in UTF-16.
    text, count = pattern.subn(r"\1", data.decode(encoding, errors="replace"))
    return text.encode(encoding) if count else None


def _pattern(path: str) -> re.Pattern[str] | None:
    if path.endswith("/package.json"):
        return None if "/node_modules/" in path else _PACKAGE
    if path.endswith(".dist-info/METADATA"):
        return _REQUIRED
    is_likely = path.endswith(_ENDINGS)  # This is much quicker than the search.
    return _ANYWHERE if is_likely and _LISTS.search(path) else None
