"""Reads the YAML files in which the options of an exploration or of drills are kept."""

from pathlib import Path
from typing import Any

import msgspec

from podling.aiokit import durations
from podling.kube.encoding import config_files

VERSION = "1"
FILE_MAX = 1 << 20


class Form(msgspec.Struct, rename="camel", forbid_unknown_fields=True):
    """A subclass lists the keys of a file. An empty value means that its key is not given."""

    version: str


def read(path: Path, form: type[Form], in_seconds: tuple[str, ...]) -> dict[str, Any]:
    """Return the given values, with the named durations parsed, and the file's directory as `cwd`.

    Raises ValueError.
    """
    try:
        with path.open("rb") as source:
            text = source.read(FILE_MAX + 1)
        if len(text) > FILE_MAX:
            raise ValueError(f"it is larger than {FILE_MAX >> 20} MiB")
        content = config_files.parse(text, config_files.as_typed, unique=True)
    except (OSError, RecursionError) as error:
        raise ValueError(str(error)) from None
    if isinstance(content, dict) and content.get("version", VERSION) != VERSION:
        raise ValueError(f"the version must be {VERSION}; a later one needs a newer Podling")
    file = msgspec.structs.asdict(msgspec.convert(content, form, strict=False))
    del file["version"]
    given = {name: value for name, value in file.items() if value or value == 0}
    given |= {name: durations.parse_option(given[name]) for name in in_seconds if name in given}
    return given | {"cwd": path.absolute().parent}
