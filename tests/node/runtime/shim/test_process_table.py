import os
import subprocess
import sys

import pytest

pytestmark = pytest.mark.also_as_root

FORBIDS_INSPECTION = """
import ctypes, os, sys
os.setuid(int(sys.argv[1]))
print(ctypes.CDLL(None).prctl(4, 0), flush=True)
sys.stdin.read()
"""
PRINTS_FOREIGN_SOCKETS = """
import os, sys
from podling.node.runtime.shim.process_table import sockets_not_of
pod, pod_user, own_user = map(int, sys.argv[1:])
os.setuid(own_user)
owners = {1: own_user, 2: pod_user, 3: 0, 4: own_user + 7}
for known in (owners, None):
    print(sorted(sockets_not_of(iter([pod]), {1, 2, 3, 4, 5}, known)))
"""


@pytest.mark.ci
def test_a_process_that_forbids_inspection_holds_no_socket_of_another_user():
    pod_user = str(os.geteuid() or 4322)
    own_user = str(os.geteuid() or 4321)  # Root could inspect it.
    command = [sys.executable, "-c", FORBIDS_INSPECTION, pod_user]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as pod:
        assert pod.stdout.readline() == b"0\n"
        asking = [sys.executable, "-c", PRINTS_FOREIGN_SOCKETS, str(pod.pid), pod_user, own_user]
        assert subprocess.check_output(asking, text=True).splitlines() == ["[3, 4]", "[]"]
