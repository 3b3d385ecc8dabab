"""The steps under "Connecting" in the gRPC reference, word for word.

`scripts/build_grpc_clients` supplies the programs, and leaves the libraries in the caches of npm
and Go, so that the steps need no network.
"""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.docs.guide_runner import BLOCK, CHECKOUT
from tests.e2e.grpc_clients import BUILT
from tests.e2e.shell import Shell

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(900)]

PAGE = (CHECKOUT / "docs/reference/grpc.md").read_text()
COMMON, *PARTS = PAGE.split("\n## Connecting\n")[1].split("\n## ")[0].split("\n### ")
SECTIONS = {each.partition("\n")[0]: each for each in PARTS}
PRINTED = {"grpcurl": '"clusterIP"', "Node.js": "replica-1", "Go": "replica-1"}


def blocks(text, language):
    return [code for name, code in BLOCK.findall(text) if name == language]


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    folder = tmp_path_factory.mktemp("home")
    podling = Shell(folder / ".podling")
    podling("up", "--replicas=1", "--nodes=0")
    yield folder
    podling("down", "--purge")


def output(*command, **options):
    done = subprocess.run(command, capture_output=True, text=True, check=False, **options)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout.strip()


@pytest.mark.release
def test_python(home):
    (program,) = blocks(COMMON, "python")
    assert (
        output(sys.executable, "-c", program, env=os.environ | {"HOME": str(home)}) == "replica-1"
    )


@pytest.mark.foreign("grpc")
@pytest.mark.parametrize("title", SECTIONS)
def test_another_client(title, home, tmp_path):
    shutil.copy(CHECKOUT / "proto/podling/controlplane/clusterpb/cluster.proto", tmp_path)
    shutil.copy(CHECKOUT / "examples/hello.yaml", tmp_path)
    for _, code in BLOCK.findall(SECTIONS[title]):
        if name := re.match(r"// (\S+)\n", code):
            (tmp_path / name[1]).write_text(code)
    path = f"{Path(sys.executable).parent}:{BUILT}/tools/bin:{os.environ['PATH']}"
    own = {"HOME": str(home), "PODLING_DIR": str(home / ".podling"), "PATH": path, "no_proxy": "*"}
    script = "".join(blocks(COMMON + SECTIONS[title], "sh"))
    caches = dict(line.split("=", 1) for line in (BUILT / "caches").read_text().splitlines())
    environment = os.environ | caches | own
    assert PRINTED[title] in output(
        "bash", "-eo", "pipefail", "-c", script, cwd=tmp_path, env=environment
    )
