"""Tables of what the fields of a spec do. `tests.fields` checks that no field lacks its rows."""

from typing import NamedTuple

from podling.kube.objects.meta import Object


class Row(NamedTuple):
    spec: Object
    situation: dict
    expected: dict

    def when(self, **situation):
        return self._replace(situation=self.situation | situation)

    def then(self, **expected):
        return self._replace(expected=expected)


def given(**spec):
    return Row(spec, {}, {})


def check(rows, outcome):
    """`outcome(spec, **situation)` returns a dictionary, of which a row expects a part."""
    wrong = []
    for row in rows:
        found = outcome(row.spec, **row.situation)
        found = {key: found.get(key) for key in row.expected}
        if not found or found != row.expected:
            wrong.append(f"got {found} for {row.expected} from {row.spec} and {row.situation}")
    assert not wrong, "\n".join(wrong)
