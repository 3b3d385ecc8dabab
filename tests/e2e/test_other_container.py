"""Commands in another PID namespace that sees the directory of a running cluster."""

import json
import os
import signal
import subprocess
from pathlib import Path

import pytest

from tests import abilities
from tests.e2e.shell import PODLING, Shell

pytestmark = [
    pytest.mark.ci_root,
    pytest.mark.skipif(not abilities.MACHINES, reason=abilities.MACHINES.reason),
]


def test_whatever_signals_nothing_works_and_the_status_is_that_of_the_host(
    podling: Shell, tmp_path: Path
) -> None:
    def there(line: str, *flags: str, code: int = 0) -> str:
        unshare = ["unshare", "--pid", "--fork", "--mount-proc", *flags]
        command = [*unshare, PODLING, "--dir", podling.root, *line.split()]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        assert done.returncode == code, done.stdout + done.stderr
        return done.stdout

    podling("up", "--replicas", "1", "--nodes", "1")
    there(f"backup {tmp_path / 'backup'}", "--net")
    there("image map shop -- true", "--net")
    assert "Secrets are encrypted" in there("encryption rotate")
    assert "nothing is wrong" in there("status --check")
    there("status --check", "--net", code=1)

    shim = podling.status()["nodes"][0]["shim_pid"]
    os.kill(shim, signal.SIGSTOP)  # Only the host can see this.
    try:
        shown = json.loads(there("status --check -o json", code=1))
    finally:
        os.kill(shim, signal.SIGCONT)
    assert "node-1-shim is paused" in shown["problems"][0]
    assert shown["nodes"][0]["shim_pid"] is None
    assert "another container" in shown["runs_elsewhere"]
