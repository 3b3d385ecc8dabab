"""CPython's and Go's own socket tests end in an ordinary user's default pod as they do outside."""

import json
import os
import shutil
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from fnmatch import fnmatch
from pathlib import Path

import pytest

from tests import manifests
from tests.places import language_suites
from tests.places.bundle import CHECKOUT
from tests.places.catalog import PLACES
from tests.places.visit import obstacle, visit

pytestmark = pytest.mark.e2e

PYTHON = "/usr/bin/python3"
TRIES = 3
"""Both suites have tests with deadlines of milliseconds, so only a lasting difference counts."""
ADDRESSES = "`getsockname`, `getpeername`"
KNOWN = {
    "*.CreateServerTest.test_address": ADDRESSES,
    "*LoopTests.test_create_connection_local_addr_in_use": ADDRESSES,
    "*LoopTests.test_create_server": ADDRESSES,
    "*LoopTests.test_create_server_sock": ADDRESSES,
    "*LoopTests.test_create_server_ssl*": ADDRESSES,
    "TestListenIPv6WildcardAddr": ADDRESSES,
    "*UDPLITE*": "io_uring, UDP-Lite, raw sockets",
}
"""The tests that differ, each with the subject of its row in the manual."""
START = """
podling up --replicas 1 --nodes 1 --timings upstream --timeout 300s
until podling kubectl get serviceaccount default; do [ $SECONDS -lt 400 ]; done
podling kubectl apply -f -
podling kubectl wait --for=condition=Ready pod/judge --timeout=180s
"""


@pytest.fixture(scope="module")
def folder():
    with tempfile.TemporaryDirectory() as name:
        os.chmod(name, 0o755)
        shutil.copy(language_suites.__file__, name)
        yield Path(name)


@pytest.fixture(scope="module")
def sides(folder):
    """The prefixes of commands in a pod, and on an equal machine without a cluster."""
    if problem := obstacle():
        pytest.skip(problem)
    container = {"name": "c", "image": "python", "command": ["sleep", "3600"]}
    container["volumeMounts"] = [{"name": "suites", "mountPath": str(folder)}]
    pod = manifests.pod(
        "judge", container, volumes=[{"name": "suites", "hostPath": {"path": str(folder)}}]
    )
    place = PLACES["lived-in-user"]
    with visit(place, [folder]) as machine, visit(place, [folder]) as outside:
        subprocess.run([*machine, "bash", "-ec", START], input=json.dumps(pod).encode(), check=True)
        yield [*machine, "podling", "kubectl", "exec", "judge", "--"], outside


def compare(sides, command, at_least):
    """Fail if a test passes only outside, unless the manual says why."""

    def run(prefix, names=()):
        ran = subprocess.check_output([*prefix, *command, *names], timeout=400)
        return json.loads(ran)

    with ThreadPoolExecutor() as pool:
        inside, outside = pool.map(run, sides)
    passing = [name for name, outcome in outside.items() if outcome == "passed"]
    assert len(passing) >= at_least
    differing = [name for name in passing if inside.get(name) != "passed"]
    sys.stdout.write(f"{len(differing)} of {len(passing)} differ at the first try: {differing}\n")
    new = [name for name in differing if not any(fnmatch(name, each) for each in KNOWN)]
    for _ in range(TRIES - 1):
        if new:
            inside = run(sides[0], new)
            new = [name for name in new if inside.get(name) != "passed"]
    assert not new, "\n".join(f"{name}: {inside.get(name)}" for name in new)


@pytest.mark.release
def test_cpython_s_tests_pass(sides, folder):
    if subprocess.run([PYTHON, "-Ic", "import test.test_ftplib"], check=False).returncode:
        pytest.skip("needs the test suite of the system's Python; see .ci/install")
    command = [PYTHON, "-I", folder / "language_suites.py", "python"]
    compare(sides, command, at_least=700)


@pytest.mark.release
@pytest.mark.skipif(not shutil.which("go"), reason="needs Go")
def test_go_s_tests_pass(sides, folder):
    build = ["go", "test", "-c", "-vet=off", "net"]
    subprocess.run(build, cwd=folder, env=os.environ | {"CGO_ENABLED": "0"}, check=True)
    source = Path(subprocess.check_output(["go", "env", "GOROOT"], text=True).strip(), "src")
    for name in ("testdata", "net/testdata"):
        shutil.copytree(source / name, folder / name)
    command = ["env", f"--chdir={folder}/net", PYTHON, "-I", folder / "language_suites.py"]
    compare(sides, [*command, folder / "net.test"], at_least=200)


@pytest.mark.ci_root
def test_each_known_difference_has_its_row_in_the_manual():
    manual = (CHECKOUT / "docs/reference/network.md").read_text()
    assert [subject for subject in KNOWN.values() if f"\n| {subject} |" not in manual] == []
