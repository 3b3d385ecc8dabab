"""Every single fault harms only what it hits: on one machine, and on three."""

import subprocess
import sys
from pathlib import Path

import pytest

from tests.machines.lan import ROOTLESS, USER, skip_without_private_network

SECONDS = 1800
pytestmark = [pytest.mark.release, pytest.mark.timeout(SECONDS + 300)]


@pytest.mark.parametrize(
    ("lan", "options"),
    [(USER, ""), (0, ""), (ROOTLESS, "--strict")],
    ids=["user", "root", "strict"],
    indirect=["lan"],
)
def test_the_sweep_passes(lan, options):
    if options:
        skip_without_private_network(lan.user)
    lan[1](f"podling up {options}")
    assert "not checked" not in lan[1]("podling chaos run --sweep", SECONDS)


def test_a_fault_on_one_of_three_machines_spares_the_others(tmp_path):
    command = [sys.executable, "-m", "tests.machines.fault_sweep", tmp_path]
    subprocess.run(command, cwd=Path(__file__).parents[2], timeout=SECONDS, check=True)
