"""Words and orders the unknown and duplicate fields of a request as upstream does. Pure.

Upstream decodes the JSON of a built-in kind in one pass, and reports fields as it meets them. It
first reads everything else into a map, so the duplicates come first, and the rest is sorted.
"""

import re
from collections.abc import Sequence

from msgspec import Struct

from podling.kube import schema
from podling.kube.encoding import strict_json
from podling.kube.schema import Findings


class Source(Struct, frozen=True):
    """What is known of the text from which an object comes."""

    flaws: Sequence[str] = ()
    """The messages about what parsing has ignored, such as duplicate fields."""
    is_yaml: bool = False
    json: bytes = b""
    """The text itself, if it is a whole object in JSON."""


def complaints(findings: Findings, source: Source) -> list[str]:
    """Return one message for each unknown or duplicate field."""
    unknown = schema.unknown_field_texts(findings)
    if not findings.root:  # Pruning has ordered the fields of a custom resource.
        return [*source.flaws, *unknown]
    if not source.json:
        return [*source.flaws, *sorted(unknown, key=_by_path)]
    if not source.flaws:
        return unknown
    # The text does not show that a key is a map's, so some unknown paths may not be found in it.
    ordered = strict_json.flaws_in_order(source.json, findings.unknown)
    return list(dict.fromkeys([*ordered, *unknown]))


def strict_error(findings: Findings, source: Source) -> str:
    """Return the reason for which `fieldValidation=Strict` refuses an object."""
    texts = complaints(findings, source)
    if source.is_yaml and source.flaws:
        texts = [yaml_error(source), *texts[len(source.flaws) :]]
    return f"strict decoding error: {', '.join(texts)}"


def yaml_error(source: Source) -> str:
    return "\n  ".join(["yaml: unmarshal errors:", *source.flaws])


def _by_path(text: str) -> list[str]:
    """Sort by the names along a path, and the items of a list by their index."""
    return [step.zfill(6) if step.isdigit() else step for step in re.split(r'[]."[]', text)]
