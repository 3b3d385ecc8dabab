"""Clusters over several machines; see `lan`."""

import shutil
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from tests import abilities
from tests.machines.lan import ROOTLESS, Lan

pytest.register_assert_rewrite("tests.machines.stories")


@pytest.fixture(scope="package", autouse=True)
def _namespaces() -> None:
    abilities.require(abilities.MACHINES)
    if not shutil.which("iptables"):
        pytest.skip("iptables is not installed")


@pytest.fixture
def lan(tmp_path: Path, request: pytest.FixtureRequest) -> Iterator[Lan]:
    """Of root, or of the user that is given as an indirect parameter."""
    user = getattr(request, "param", 0)
    if user == ROOTLESS and not shutil.which("newuidmap"):
        pytest.skip("subordinate IDs need the package uidmap")
    with closing(Lan(tmp_path, user)) as made:
        yield made
