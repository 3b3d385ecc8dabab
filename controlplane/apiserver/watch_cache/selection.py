"""Selects the objects of a list or watch, and maps changes to its event types. Pure."""

from collections.abc import Sequence
from dataclasses import dataclass

from podling.controlplane.apiserver.resources.record import Resource
from podling.controlplane.apiserver.storage.encoded import Encoded
from podling.kube.encoding import watch_frames
from podling.kube.objects import field_selectors, label_selectors
from podling.kube.objects.field_selectors import FieldSelector
from podling.kube.objects.label_selectors import LabelSelector, SelectorError

REQUIREMENTS_MAX = 1000
"""The most requirements in one selector, since all are evaluated for each event. Each may have any
number of values.
"""


@dataclass(frozen=True, slots=True)
class Selection:
    """Objects of one kind: a range of keys, narrowed by labels and fields."""

    prefix: bytes
    """The key prefix of the whole kind, or of one namespace."""
    labels: LabelSelector = label_selectors.EVERYTHING
    fields: FieldSelector = field_selectors.EVERYTHING
    converted: FieldSelector = field_selectors.EVERYTHING
    """The requirements on fields that exist only after webhook conversion; callers apply them."""

    @property
    def is_whole(self) -> bool:
        """Whether every object in the key range is selected."""
        return self.labels.matches_everything and not self.fields.requirements

    @property
    def requirements(self) -> int:
        """The cost of matching one object: the number of requirements plus one."""
        return 1 + len(self.labels.requirements) + len(self.fields.requirements)

    @property
    def index_key(self) -> tuple[str, str]:
        """A field and the value that the selector requires it to have; both are empty if there is
        none.
        """
        for field, operator, value in self.fields.requirements:
            if operator == field_selectors.EQUALS:
                return field, value
        return "", ""

    def matches(self, entry: Encoded) -> bool:
        return (
            entry.key.startswith(self.prefix)
            and self.labels.matches(entry.labels)
            and self.fields.matches(entry.fields)
        )

    def choose(self, entries: Sequence[Encoded]) -> Sequence[Encoded]:
        """Return the matching entries. It applies one requirement at a time, which is much
        faster.
        """
        if self.labels.matches_nothing:
            return ()
        for requirement in self.labels.requirements:
            key, values = requirement.key, requirement.values
            if requirement.operator in (label_selectors.EQUALS, label_selectors.IN):
                entries = [entry for entry in entries if entry.labels.get(key) in values]
            else:
                entries = [entry for entry in entries if requirement.matches(entry.labels)]
        for field, operator, value in self.fields.requirements:
            equal = operator == field_selectors.EQUALS
            entries = [
                entry for entry in entries if (entry.fields.get(field, "") == value) is equal
            ]
        return entries

    def change(self, before: Encoded | None, after: Encoded | None) -> str | None:
        """Return the watch event type of a change for this selection, or None if it is invisible.

        An object that begins to match is ADDED, one that ceases to is DELETED.
        """
        was = before is not None and self.matches(before)
        if after is not None and self.matches(after):
            return watch_frames.MODIFIED if was else watch_frames.ADDED
        return watch_frames.DELETED if was else None


def select(resource: Resource, namespace: str, labels: str = "", fields: str = "") -> Selection:
    """Parse label and field selectors into a selection. Raises label_selectors.SelectorError."""
    stored = resource.selectable.parse(fields)
    converted = field_selectors.EVERYTHING
    if resource.waits:
        known = [each for each in stored.requirements if each.field.startswith("metadata.")]
        rest = [each for each in stored.requirements if each not in known]
        stored, converted = FieldSelector(tuple(known)), FieldSelector(tuple(rest))
    selection = Selection(
        resource.storage_range(namespace), label_selectors.parse(labels), stored, converted
    )
    if len(selection.labels.requirements) + len(selection.fields.requirements) > REQUIREMENTS_MAX:
        raise SelectorError(f"a selector must not have more than {REQUIREMENTS_MAX} requirements")
    return selection
