"""What tests share lives in support modules, so that any test file can change on its own."""

import re
from pathlib import Path

import pytest

TESTS = Path(__file__).resolve().parents[1]
# An import from `tests` or a relative one. Parsing every file would take seconds.
OWN_IMPORT = re.compile(r"^ *((?:from|import) (?:tests\b|\.)[^(\n]*(?:\([^)]*\))?)", re.MULTILINE)


@pytest.mark.ci
def test_no_test_file_is_imported() -> None:
    found = [
        f"{path.relative_to(TESTS)}: {statement}"
        for path in TESTS.rglob("*.py")
        for statement in OWN_IMPORT.findall(path.read_text())
        if re.search(r"\btest_", statement)
    ]
    assert not found, f"move what is shared into a support module or conftest.py: {found}"
