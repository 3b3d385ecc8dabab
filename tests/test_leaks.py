import subprocess
import sys
from pathlib import Path

import pytest

TESTS = """
import socket, pytest

class Cycle:
    def __init__(self):
        self.socket = socket.socket()
        self.cycle = self

@pytest.fixture
def leaky():
    return Cycle()

def test_leaks_in_its_body(): Cycle()
def test_leaks_in_a_fixture(leaky): pass
def test_closes(): Cycle().socket.close()
"""


@pytest.mark.ci_root
def test_a_socket_in_a_cycle_fails_the_test_that_left_it_and_no_other(tmp_path):
    (tmp_path / "test_inner.py").write_text(TESTS)
    options = ["-p", "tests.leaks", "-p", "no:asyncio", "-c", "/dev/null", "-W", "error"]
    options += ["--rootdir", tmp_path]
    command = [sys.executable, "-m", "pytest", "-rfE", *options, tmp_path]
    root = Path(__file__).parents[1]
    said = subprocess.run(command, cwd=root, capture_output=True, text=True, check=False).stdout
    failed = [line for line in said.splitlines() if line.startswith(("FAILED", "ERROR"))]
    names = [line.split("::")[1].split()[0] for line in failed]
    assert names == ["test_leaks_in_its_body", "test_leaks_in_a_fixture"], said
    assert "unclosed <socket.socket" in said
