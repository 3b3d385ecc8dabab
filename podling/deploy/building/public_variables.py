"""Reads the variables that bundlers write into a site's pages from their usual files.

A build's copy lacks those files, since they may have secrets too. Without these values, the build
would succeed, and the site would be wrong.
"""

import re
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from podling.aiokit.files import input_files
from podling.deploy import variables
from podling.kube.encoding import config_files

_PUBLIC: Final = re.compile(r"(VITE|(NEXT_|NUXT_|EXPO_)?PUBLIC|(REACT|VUE|NG)_APP|GATSBY)_\w+")


def of(folder: Path, given: Mapping[str, str] | None) -> dict[str, str]:
    """Return the public variables for a build in `folder`. Raises ValueError and OSError.

    `given` has the project's variables if they take the place of that folder's `.env`.
    """
    found = dict(given or {})
    for path in (folder / ".env", folder / ".env.production")[given is not None :]:
        if path.is_file():
            try:
                found |= variables.read_env(config_files.decode(input_files.read(path)))
            except ValueError as error:
                raise ValueError(f"{path.name}: {error}") from None
    return {name: value for name, value in found.items() if _PUBLIC.fullmatch(name)}
