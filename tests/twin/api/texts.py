"""What a server tells a user about a boundary case: its errors, warnings and `kubectl get` row."""

import re

from podling.kube.objects.meta import Object
from tests.twin.api.responses import VARYING, Response

CAUSE_LENGTH = 100
"""The rest of a cause is mostly the explanation of a format, or the dump of a structure."""
CHOSEN_BY_SERVER = ("Name", "Age", "Created At", "Cluster-IP", "Port(s)")
AGE = re.compile(r"\b(\d+[smhdy]){1,2}\b|<invalid>")


def of_answer(answer: Response) -> list[str]:
    if answer.status < 300:
        warnings = [f"Warning: {_short(warning)}" for warning in answer.warnings]
        return warnings or ["no warning"]
    if answer.status != 422:
        return [_short(answer.body["message"])]
    causes = answer.body.get("details", {}).get("causes", ())
    return [f"{cause.get('field')}: {_short(cause['message'])[:CAUSE_LENGTH]}" for cause in causes]


def of_table(table: Object) -> list[str]:
    """Return the cells and conditions of the only row."""
    row = table["rows"][0]
    names = (column["name"] for column in table["columnDefinitions"])
    cells = dict(zip(names, row["cells"], strict=False), conditions=row.get("conditions"))
    return [
        f"{name} = {AGE.sub('*', _short(str(cell)))}"
        for name, cell in cells.items()
        if name not in CHOSEN_BY_SERVER
    ]


def _short(text: str) -> str:
    return re.sub("a{60,}", "a...", VARYING.sub("*", text))
