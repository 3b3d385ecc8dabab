"""The fixture `preview`, which runs that command."""

import json
import os
import subprocess
import tempfile
from pathlib import Path

import pytest

from tests.e2e.shell import PODLING, Shell


class Previewer:
    """Runs `podling preview`, and checks that no process or file of it remains."""

    def __init__(self, temporary):
        self.temporary = temporary

    def start(self, cluster, *arguments):
        return subprocess.Popen(
            [PODLING, "preview", *map(str, arguments)],
            env=cluster.environment() | {"TMPDIR": str(self.temporary)},
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )

    def finish(self, process):
        output, errors = process.communicate(timeout=150)
        Shell(self.temporary).wait_until_gone()
        assert not os.listdir(self.temporary)
        return subprocess.CompletedProcess(process.args, process.returncode, output, errors)

    def __call__(self, cluster, *arguments):
        return self.finish(self.start(cluster, *arguments))

    def report(self, cluster, *command):
        done = self(cluster, "-o", "json", "--", *command)
        assert done.returncode in (0, 1), done.stderr
        return json.loads(done.stdout)


@pytest.fixture
def preview():
    with tempfile.TemporaryDirectory() as temporary:
        yield Previewer(Path(temporary))
