"""A violation of a project user's limits, and the rule for labels and annotations. Pure."""

from collections.abc import Iterator
from typing import NamedTuple

from podling.kube.objects import meta
from podling.kube.objects.meta import Object

_USUAL = ("app.kubernetes.io/", "kubectl.kubernetes.io/")


class Violation(NamedTuple):
    field: str
    action: str
    """What completes "a project's user may not". It names all that makes two violations differ."""


def of_metadata(obj: Object, allowed: tuple[str, ...]) -> Iterator[Violation]:
    """Yield the keys that a controller could act on. An allowed one may be a prefix with a `/`."""
    for part, entries in (("label", meta.labels(obj)), ("annotation", meta.annotations(obj))):
        for key, value in entries.items():
            prefix, slash, _ = key.partition("/")
            if slash and {key, prefix + slash}.isdisjoint((*_USUAL, *allowed)):
                yield Violation(f"metadata.{part}s", f"set the {part} {key}={value}")
