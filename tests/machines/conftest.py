"""Clusters over several machines; see `lan`."""

import os
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from tests.machines.lan import ROOTLESS, Lan


@pytest.fixture(scope="package", autouse=True)
def _namespaces() -> None:
    if os.geteuid() or not all(map(shutil.which, ("ip", "iptables", "nsenter", "unshare"))):
        pytest.skip("machines are namespaces: that takes root, iproute2 and iptables")
    trial = "unshare --net --pid --fork --mount-proc ip link add type veth"
    if subprocess.run(trial.split(), capture_output=True, check=False).returncode:
        pytest.skip("this machine allows no network namespaces")


@pytest.fixture
def lan(tmp_path: Path, request: pytest.FixtureRequest) -> Iterator[Lan]:
    """Of root, or of the user that is given as an indirect parameter."""
    user = getattr(request, "param", 0)
    if user == ROOTLESS and not shutil.which("newuidmap"):
        pytest.skip("subordinate IDs need the package uidmap")
    with closing(Lan(tmp_path, user)) as made:
        yield made
