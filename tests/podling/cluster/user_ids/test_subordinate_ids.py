"""Subordinate IDs are tried from inside a user's own program, such as pytest."""

import subprocess
import sys

import pytest

BESIDE_A_THREAD = """
import signal, sys, threading
from podling.cluster.user_ids.id_ranges import IdsUnavailable, Range
from podling.cluster.user_ids.subordinate_ids import SubordinateIds

def outcome():
    try:
        SubordinateIds([Range(100000, 65536)], [Range(100000, 65536)]).create_namespace()
    except IdsUnavailable as error:
        return str(error)

def compete():
    while True:
        pass

signal.signal(signal.SIGALRM, signal.default_int_handler)  # This also kills a child that hangs.
signal.alarm(120)
alone = outcome()
sys.setswitchinterval(1e-6)
threading.Thread(target=compete, daemon=True).start()
print(all(outcome() == alone for _ in range(10)))
"""


@pytest.mark.slow
def test_another_thread_that_wants_the_interpreter_changes_nothing():
    assert subprocess.check_output([sys.executable, "-c", BESIDE_A_THREAD]) == b"True\n"
