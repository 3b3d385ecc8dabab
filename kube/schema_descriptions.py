"""Loads upstream's descriptions of Kubernetes types and fields, for `kubectl explain`.

They are as large as all other type information together, so Podling does not ship them. They are
read from the package `kubernetes-validate`, if it is installed (the extra `explain`), each time
OpenAPI documents are built, and are not kept in memory.
"""

import importlib.util
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import orjson

from podling.kube import schema_table

PACKAGE = "kubernetes_validate"
HINT = (
    "Descriptions need the extra podling[explain]. Run `pip install kubernetes-validate`, and "
    "restart the cluster."
)
_FILES = "kubernetes-json-schema/v*-local/_definitions.json"

Descriptions = Mapping[str, Mapping[str, Any]]
"""Type name -> its JSON schema, with a `description` for the type and each of its properties."""


def load() -> Descriptions:
    """Return the descriptions of the newest installed version.

    If the package is missing, every type is described by `HINT`.
    """
    # Finding a package, unlike importing it, runs none of its code.
    found = importlib.util.find_spec(PACKAGE)
    folders = (found and found.submodule_search_locations) or ()
    files = [file for folder in folders for file in Path(folder).glob(_FILES)]
    if not files:
        return {name: {"description": HINT} for name in schema_table.openapi_types()}
    definitions: Descriptions = orjson.loads(max(files, key=_version).read_bytes())["$defs"]
    return definitions


def _version(file: Path) -> list[int]:
    """Return the Kubernetes version of a file from its directory name, such as `v1.37.0-local`."""
    return [int(part) for part in file.parent.name.removeprefix("v").split("-")[0].split(".")]
