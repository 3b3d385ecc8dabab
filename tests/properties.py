"""How many examples a property test tries."""

from hypothesis import settings

FULL = 100
"""Hypothesis's own default, which `--slow` uses. Without `--slow`, a test tries a quarter."""


def examples(full: int) -> int:
    """Scale the number of examples that a test tries with `--slow` to the current run."""
    return full * settings.default.max_examples // FULL
