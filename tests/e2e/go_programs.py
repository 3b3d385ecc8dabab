"""Finds the Go programs that `scripts/test-foreign` builds."""

from pathlib import Path

import pytest

BUILT = Path(__file__).resolve().parents[2] / ".venv" / "go"


def go_program(name: str) -> Path:
    """Return the path of the program, or skip the test if it has not been built."""
    if not (BUILT / name).exists():
        pytest.skip(f"{name} is not built; scripts/build_go_clients does it")
    return BUILT / name
