import subprocess
import sys
from pathlib import Path

import pytest

from tests.abilities import MACHINES, needs

pytestmark = [pytest.mark.ci_root, needs(MACHINES)]


def offline(*command):
    return subprocess.run(
        [sys.executable, "-m", "tests.offline", *command],
        cwd=Path(__file__).parents[1],
        capture_output=True,
        text=True,
        check=False,
    )


def test_a_command_has_only_loopback_and_keeps_its_exit_status():
    ran = offline("sh", "-c", "ip -brief link show up; ip route; exit 3")
    assert ran.returncode == 3
    assert [line.split()[0] for line in ran.stdout.splitlines()] == ["lo"]


@pytest.mark.parametrize(("options", "status"), [((), 1), (("--any-name",), 0)])
def test_a_name_fails_a_command_that_ignores_the_answer(options, status):
    ran = offline(*options, "sh", "-c", "getent hosts registry.test. || echo unknown")
    assert (ran.returncode, ran.stdout) == (status, "unknown\n")
    complaint = "No test may ask for registry.test, but this process did: getent hosts"
    assert (complaint in ran.stderr) == bool(status)
