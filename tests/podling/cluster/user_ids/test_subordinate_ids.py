"""Subordinate IDs are tried from inside a user's own program, such as pytest."""

import subprocess
import sys

import pytest

BESIDE_A_THREAD = """
import ctypes, signal, threading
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
libc = ctypes.CDLL(None)
for _ in range(100_000):  # Each fork now takes so long that the thread has the interpreter by then.
    libc.__register_atfork(libc.getppid, None, None, None)
threading.Thread(target=compete, daemon=True).start()
print(all(outcome() == alone for _ in range(5)))
"""


@pytest.mark.ci_root
def test_another_thread_that_wants_the_interpreter_changes_nothing():
    assert subprocess.check_output([sys.executable, "-c", BESIDE_A_THREAD]) == b"True\n"
