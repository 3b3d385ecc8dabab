"""A violation of a project user's limits, and the rule for labels and annotations. Pure."""

from collections.abc import Iterator
from typing import NamedTuple

from podling.kube.objects import meta
from podling.kube.objects.meta import Object

_USUAL = ("app.kubernetes.io/", "kubectl.kubernetes.io/")


class Violation(NamedTuple):
    field: str
    action: str
    """The end of the sentence "a project's user may not ...".

    It includes the offending value, so that different violations never compare equal.
    """


def of_metadata(obj: Object, allowed: tuple[str, ...]) -> Iterator[Violation]:
    """Yield a violation for each label or annotation with a prefix that is not allowed.

    A controller could act on such a key. An entry of `allowed` is a key, or a prefix that ends in
    `/`.
    """
    for part, entries in (("label", meta.labels(obj)), ("annotation", meta.annotations(obj))):
        for key, value in entries.items():
            prefix, slash, _ = key.partition("/")
            if slash and {key, prefix + slash}.isdisjoint((*_USUAL, *allowed)):
                yield Violation(f"metadata.{part}s", f"set the {part} {key}={value}")
