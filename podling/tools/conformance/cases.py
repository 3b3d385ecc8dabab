"""Parametrization of a test that stands for several upstream tests."""

from collections.abc import Sequence

import pytest


def upstream_cases(
    arguments: str | Sequence[str], *cases: tuple[object, ...], needs: str
) -> pytest.MarkDecorator:
    """Run a test once per case: an upstream test's name, followed by the values of `arguments`."""
    marked = [
        pytest.param(*values, marks=pytest.mark.upstream(name, needs=needs))
        for name, *values in cases
    ]
    return pytest.mark.parametrize(arguments, marked)
