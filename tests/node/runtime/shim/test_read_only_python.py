import os
import subprocess
import sys

import pytest

from podling.node.runtime.shim import read_only_python

pytestmark = pytest.mark.also_as_root

PROGRAM = """import os, sys
print(sys.prefix, os.readlink("/proc/self/exe"), os.readlink("/proc/self/ns/mnt"))
try:
    os.chmod("/proc/self/exe", os.stat("/proc/self/exe").st_mode)
except OSError:
    print("protected")"""


@pytest.mark.parametrize("user", ["--map-root-user", "--map-user=7"])
def test_it_is_the_same_python_but_cannot_change_its_executable(user: str) -> None:
    alone = ["unshare", user, "--map-group=7"]
    if subprocess.run([*alone, "unshare", "-Urm", "true"], check=False).returncode:
        pytest.skip("needs user namespaces")
    command = [*alone, sys.executable, "-m", read_only_python.__name__, "-c", PROGRAM]
    same = f"{sys.prefix} {os.path.realpath(sys.executable)} {os.readlink('/proc/self/ns/mnt')}"
    assert subprocess.check_output(command, text=True).splitlines() == [same, "protected"]
