"""Whether the installation of a running process has been replaced."""

import os
import shutil
import subprocess
import sys

import yaml

from podling.cluster.layout import Layout
from podling.launcher.forking import process_lock, running_code

RECORD = """import os, pathlib
from podling.launcher.forking.running_code import Layout, record
record(Layout.at(pathlib.Path("cluster")), "node-1", os.getppid())"""


def test_reinstalled_and_removed_packages_are_noticed(tmp_path):
    layout = Layout.at(tmp_path / "cluster")
    layout.create()
    package = shutil.copytree(yaml.__path__[0], tmp_path / "yaml")
    subprocess.check_call([sys.executable, "-c", RECORD], cwd=tmp_path)
    with os.fdopen(process_lock.hold(layout.lock("node-1"))):
        assert not running_code.of(layout, "node-1").is_replaced
        os.utime(package / "__init__.py", (1, 1))
        assert running_code.of(layout, "node-1").is_replaced
        shutil.rmtree(package)
        assert running_code.of(layout, "node-1").is_replaced
