"""`scripts/environment` gets the right Python, never compiles, and fails with one message.

It installs a tiny project in place of Podling, from a mirror on loopback.
"""

import functools
import http.server
import os
import shutil
import socket
import subprocess
import threading
from pathlib import Path

import pytest
from uv import find_uv_bin

from tests.house import mirror
from tests.house.mirror import VERSION

pytestmark = pytest.mark.ci

SCRIPT = Path(__file__).parents[2] / "scripts/environment"
TOOLS = ["bash", "cat", "cksum", "dirname", "find", "grep", "mkdir", "rm", "sed", "tail", "touch"]
PROJECT = """
[project]
name = "podling"
dynamic = ["version", "dependencies", "optional-dependencies"]
"""
BACKEND = """
import shutil

def build_editable(directory, config_settings=None, metadata_directory=None):
    shutil.copy("podling-1-py3-none-any.whl", directory)
    return "podling-1-py3-none-any.whl"
"""
LACKS = f"Error: Podling needs Python {VERSION}, which this machine lacks"


class Newcomer:
    """A checkout, an empty home, and a PATH without any Python."""

    def __init__(self, root, url):
        self.checkout, self.home, self.bin = root / "checkout", root / "home", root / "bin"
        self.compiled = root / "compiled"
        self.venv = self.checkout / ".venv"
        for folder in self.checkout, self.home, self.bin:
            folder.mkdir()
        for tool in TOOLS:
            (self.bin / tool).symlink_to(shutil.which(tool))
        mirror.fill(root / "mirror", self.compiled)
        (self.checkout / ".python-version").write_text(VERSION)
        (self.checkout / "pyproject.toml").write_text(mirror.build_system("backend") + PROJECT)
        (self.checkout / "backend.py").write_text(BACKEND)
        needs = "Provides-Extra: extra", "Requires-Dist: library"
        mirror.write_wheel(self.checkout / "podling-1-py3-none-any.whl", {}, needs)
        self.pin("library==1")
        self.variables = {
            "PATH": str(self.bin),
            "HOME": str(self.home),
            "PIP_CONFIG_FILE": os.devnull,
            "PIP_DISABLE_PIP_VERSION_CHECK": "1",
            "PIP_INDEX_URL": f"{url}/simple",
            "UV_DEFAULT_INDEX": f"{url}/simple",
            "UV_PYTHON_DOWNLOADS_JSON_URL": str(root / "downloads.json"),
        }
        self.get_python_from(url)

    def pin(self, requirement):
        (self.checkout / "constraints.txt").write_text(f"uv==1.0\n{requirement}\n")

    def get_python_from(self, url):
        downloads = mirror.python_downloads(f"{url}/python.tar.gz")
        Path(self.variables["UV_PYTHON_DOWNLOADS_JSON_URL"]).write_text(downloads)

    def add_program(self, name, script):
        (self.bin / name).write_text(script)
        (self.bin / name).chmod(0o755)

    def use_uv(self):
        """Install uv, and leave pip unconfigured, so that uv installs the packages."""
        self.add_program("uv", mirror.forwarder(find_uv_bin()))
        del self.variables["PIP_INDEX_URL"]

    def run(self):
        command = [self.bin / "bash", "-euo", "pipefail", "-c", 'source "$0" extra', SCRIPT]
        return subprocess.run(
            command, cwd=self.checkout, env=self.variables, capture_output=True, text=True
        )

    def install(self):
        """Return what a run prints, which must succeed."""
        done = self.run()
        assert (done.returncode, done.stderr) == (0, "")
        subprocess.run([self.venv / "bin/python", "-c", "import library"], check=True)
        return done.stdout

    def fail(self):
        """Return the one message of a run, which must fail."""
        done = self.run()
        message, *cause = done.stderr.splitlines()
        assert done.returncode == 1
        assert [line.split(":")[0] for line in cause] in ([], ["  Cause"]), done.stderr
        return message


class QuietHandler(http.server.SimpleHTTPRequestHandler):
    def log_message(self, *_):
        pass


@pytest.fixture
def newcomer(tmp_path):
    handler = functools.partial(QuietHandler, directory=tmp_path / "mirror")
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever, args=[0.05]).start()
        try:
            yield Newcomer(tmp_path, f"http://127.0.0.1:{server.server_port}")
        finally:
            server.shutdown()


@pytest.fixture
def silent_host():
    """The URL of a host that never answers."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        yield f"https://127.0.0.1:{listener.getsockname()[1]}"


@pytest.fixture(scope="module")
def other_python():
    """An interpreter of another version than Podling's, with a way to get pip."""
    is_other = f"import ensurepip, sys; sys.exit(sys.version.startswith('{VERSION}.'))"
    for folder in os.get_exec_path():
        for program in Path(folder, "python3.15"), Path(folder, "python3"):
            if not program.exists() or program.read_bytes().startswith(b"#!"):
                continue  # A shim would not work with the newcomer's PATH.
            if subprocess.run([program, "-c", is_other], capture_output=True).returncode == 0:
                return program
    pytest.skip("needs a second version of Python")


def files_in(folder):
    return {path: path.lstat().st_mtime_ns for path in folder.rglob("*")}


@pytest.mark.release
def test_a_machine_with_only_another_python_gets_the_right_one_once(
    newcomer, other_python, silent_host
):
    # Like a shim of pyenv, it fails where `.python-version` names a version that is missing.
    shim = mirror.forwarder(other_python).replace("exec", "[ ! -e .python-version ] && exec")
    newcomer.add_program("python3", shim)

    assert "so uv downloads it into .venv/python" in newcomer.install()
    assert (newcomer.venv / "installed-extra").read_text().startswith(f"extra Python {VERSION}.")
    assert not (newcomer.home / ".local").exists()

    newcomer.variables |= {"PIP_INDEX_URL": silent_host, "UV_DEFAULT_INDEX": silent_host}
    newcomer.get_python_from(silent_host)
    before = files_in(newcomer.home)
    assert newcomer.install() == ""
    assert files_in(newcomer.home) == before

    newcomer.pin("library==2")
    newcomer.variables["PIP_TIMEOUT"] = "0.2"
    assert "cannot reach the package index" in newcomer.fail()


@pytest.mark.release
def test_uv_is_enough_and_only_an_unfinished_environment_is_made_again(newcomer):
    newcomer.use_uv()
    newcomer.pin("library==2")
    assert "cannot install the wheels" in newcomer.fail()
    assert not newcomer.compiled.exists()
    assert not list(newcomer.venv.glob("installed-*"))

    (newcomer.venv / "half-installed").touch()
    newcomer.pin("library==1")
    assert "downloads" not in newcomer.install()
    assert not (newcomer.venv / "half-installed").exists()

    (newcomer.venv / "mine").touch()
    newcomer.pin("library<3")
    assert "making the virtual environment" in newcomer.install()
    assert (newcomer.venv / "mine").exists()
    assert not newcomer.compiled.exists()


def test_pip_compiles_nothing_and_the_machines_own_python_is_used(newcomer):
    newcomer.add_program("python3", mirror.forwarder(mirror.PYTHON))
    newcomer.pin("library==2")
    assert "cannot install the wheels" in newcomer.fail()
    assert not newcomer.compiled.exists()
    assert not (newcomer.venv / "python").exists()


@pytest.mark.timeout(60)  # uv's own timeouts and retries take longer.
def test_a_download_host_that_never_answers_is_given_up(newcomer, silent_host):
    newcomer.use_uv()
    newcomer.get_python_from(silent_host)
    message = newcomer.fail()
    assert message.startswith(f"{LACKS}, and uv cannot download it. Install Python {VERSION}")


def test_without_an_index_the_message_names_python_and_uv(newcomer, other_python, silent_host):
    newcomer.add_program("python3", mirror.forwarder(other_python))
    newcomer.variables |= {"PIP_INDEX_URL": silent_host, "PIP_TIMEOUT": "0.2"}
    message = newcomer.fail()
    assert message.startswith(LACKS) and message.endswith("or install uv.")


def test_without_pip_and_with_an_old_uv_the_message_names_python_and_uv(newcomer):
    newcomer.add_program("uv", "#!/bin/sh\necho uv 0.5.1")
    message = newcomer.fail()
    assert message.startswith(LACKS) and message.endswith("or install uv.")


def test_a_chosen_python_that_does_not_work_is_not_replaced_by_another(newcomer):
    newcomer.use_uv()
    newcomer.variables["PYTHON"] = "python2"
    assert "PYTHON is python2, which is not Python 3.14 or newer" in newcomer.fail()
    assert not newcomer.venv.exists()
