from pathlib import Path

from podling.controlplane.apiserver.resources import inactive

DOCUMENT = Path(__file__).resolve().parents[4] / "docs/reference/kinds.md"


def test_the_document_lists_what_nothing_acts_on_and_why() -> None:
    table = DOCUMENT.read_text().partition("| Kind | Reason |")[2].splitlines()
    rows = {line.strip("| ") for line in table if line.startswith("| ") and "---" not in line}
    assert rows == {f"{kind.kind} | {reason}" for kind, reason in inactive.REASONS.items()}
