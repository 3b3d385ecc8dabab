"""An index of objects by label, so that a label selector need not check all of them. Pure."""

from collections.abc import Mapping, Set

from podling.kube.objects.label_selectors import EQUALS, IN, LabelSelector

NO_LABELS: Mapping[str, str] = {}


class LabelIndex:
    """Maps each label and value to the storage keys of the objects that have it."""

    def __init__(self) -> None:
        self._keys: dict[tuple[str, str], set[bytes]] = {}

    def update(
        self,
        key: bytes,
        before: Mapping[str, str] = NO_LABELS,
        after: Mapping[str, str] = NO_LABELS,
    ) -> None:
        """Record that an object's labels changed from `before` to `after`; both default to none."""
        if before == after:
            return
        for label in before.items() - after.items():
            keys = self._keys[label]
            keys.remove(key)
            if not keys:
                del self._keys[label]
        for label in after.items() - before.items():
            self._keys.setdefault(label, set()).add(key)

    def candidates(self, selector: LabelSelector) -> Set[bytes] | None:
        """Return keys that include all matching objects, or None if the index cannot narrow
        them.
        """
        found: Set[bytes] | None = None
        for requirement in selector.requirements:
            if requirement.operator in (EQUALS, IN):
                wanted = [(requirement.key, value) for value in requirement.values]
                keys = set().union(*(self._keys.get(label, ()) for label in wanted))
                if found is None or len(keys) < len(found):
                    found = keys
        return found
