"""Matches versions against ranges, with the `semver` package that npm ships."""

import json
import re
import shutil
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from podling.deploy.dependencies import installers

QUIET: Final = {"npm_config_update_notifier": "false"}
_SCRIPT: Final = """
const ofNpm = require("module").createRequire(require("fs").realpathSync(process.env.npm_execpath));
const semver = ofNpm("semver"), [given, ranges] = JSON.parse(process.env.QUESTION);
const fits = (version) => ranges.every((range) => semver.satisfies(version, range, {loose: true}));
const versions = (given ?? [ofNpm("../package.json").version]).filter(fits);
console.log(`newest=${semver.rsort(versions)[0] ?? ""}`);
"""


def npm() -> str:
    """Return the path of the user's npm. Raises ValueError."""
    if not (path := shutil.which("npm")):
        raise ValueError(
            "npm is needed to install its dependencies; install Node.js, or add --no-install"
        )
    return path


def newest(versions: Sequence[str] | None, ranges: Sequence[str], folder: Path) -> str:
    """Return the newest version that is in all ranges, or "". Raises ValueError and OSError.

    None stands for the version of the user's npm. `folder` is a scratch directory.
    """
    variables = {"SCRIPT": _SCRIPT, "QUESTION": json.dumps([versions, ranges]), **QUIET}
    command = [npm(), "exec", f"--prefix={folder}", "--call", 'node -e "$SCRIPT"']
    return "".join(re.findall(r"(?m)^newest=(\S*)", installers.run(command, folder, variables)))
