"""The user's rules for what is not to be compared. Pure."""

import re
from collections.abc import Sequence

from podling.kube.objects.comparison import dotted
from podling.tools.explore.errors import ExploreError
from podling.tools.explore.observing.fields import Fields, Key, Path

_RULE = re.compile(r"(?P<kind>[\w*]+)(/(?P<name>[^:/\s]+))?(:(?P<field>\S+))?")


class Ignored:
    """Rules of the form `KIND[/NAME][:FIELD]`, in which `*` stands for any text."""

    def __init__(self, rules: Sequence[str]) -> None:
        """Raises ExploreError."""
        self._rules = []
        for rule in rules:
            if not (match := _RULE.fullmatch(rule)):
                raise ExploreError(
                    f"cannot ignore {rule!r}: write KIND[/NAME][:FIELD], such as "
                    "'ConfigMap/cache-*' or 'Site:status.leader'"
                )
            below = match["field"] and re.compile(_regex(match["field"]) + r"([.\[].*)?")
            kind = re.compile(_regex(match["kind"]), re.IGNORECASE)
            self._rules.append((kind, re.compile(_regex(match["name"] or "*")), below))

    def has_object(self, key: Key) -> bool:
        return None in self._fields_of(key)

    def has_place(self, key: Key, path: Path) -> bool:
        return self.has_object(key) or not self.filter_fields(key, {path: None})

    def filter_fields(self, key: Key, fields: Fields) -> Fields:
        """Return the fields of an object that no rule names."""
        for pattern in filter(None, self._fields_of(key)):
            fields = {
                at: value for at, value in fields.items() if not pattern.fullmatch(dotted(at))
            }
        return fields

    def _fields_of(self, key: Key) -> list[re.Pattern[str] | None]:
        """Return the field of each rule about an object; None stands for the whole object."""
        names = key.kind, f"{key.kind}s", f"{key.kind}es", f"{key.kind[:-1]}ies"
        return [
            field or None
            for kind, name, field in self._rules
            if any(map(kind.fullmatch, names)) and name.fullmatch(key.name)
        ]


def _regex(pattern: str) -> str:
    """Unlike in fnmatch, brackets stand for themselves, since fields contain them."""
    return ".*".join(map(re.escape, pattern.split("*")))
