"""The guide "Develop your own app", offline, for each kind of user."""

import json
import os
import shutil
import site
import socket
import sys
import sysconfig
import tarfile
import venv
from pathlib import Path

import pytest

from tests.docs.guide_runner import PATIENCE_SECONDS, Reader
from tests.machines.lan import HOME, ROOTLESS, USER
from tests.node.images import made_images

GUIDE = Path(__file__).parents[2] / "docs/guide/develop.md"
PACKAGES = (
    "flask",
    "werkzeug",
    "jinja2",
    "markupsafe",
    "itsdangerous",
    "click",
    "blinker",
    "pg8000",
    "scramp",
    "asn1crypto",
    "dateutil",
    "six",
)
HAS_PROGRAMS = shutil.which("curl") and any(Path("/usr/lib/postgresql").glob("*/bin/postgres"))

pytestmark = [
    pytest.mark.release,
    pytest.mark.skipif(not HAS_PROGRAMS, reason="the guide needs curl and postgresql"),
]


@pytest.mark.parametrize("lan", [0, USER, ROOTLESS], indirect=True)
def test_an_app_is_edited_debugged_and_then_run_as_an_image(lan):
    machine = lan[1]
    machine.home.chmod(0o700)
    project = machine.home / "shop"
    install_packages(project / ".venv")
    environment = {"HOME": HOME, "PATH": f"{Path(sys.executable).parent}:/usr/sbin:{os.defpath}"}
    user = [f"--setuid={lan.user}", f"--setgid={lan.user}"]
    reader = Reader(machine.home, environment, [*machine.enter(), *user, "env", "-C", HOME])
    for path in (project, machine.home / ".variables"):
        os.chown(path, lan.user, lan.user)
    developing, shipping = GUIDE.read_text().split("## Run the built image")

    reader.run_scripts_up()
    reader.follow(developing)
    assert machine.call(evaluate_at_return, project, "GREETING") == "'Debugging'"
    build_image(project, machine.home / "shop.tar")
    reader.follow(shipping)


def install_packages(directory):
    """Does what the guide's `pip install` does, from the packages of this environment."""
    venv.create(directory, symlinks=True)
    (target,) = directory.glob("lib/*/site-packages")
    for name in (*PACKAGES, "debugpy"):
        for path in Path(site.getsitepackages()[0]).glob(f"{name}*"):
            (shutil.copytree if path.is_dir() else shutil.copy)(path, target / path.name)


def build_image(project, archive):
    """Does what the guide's `docker build` and `docker save` do, with this machine's Python."""
    python, library = os.path.realpath(sys.executable), sysconfig.get_path("stdlib")
    modules = files_below(library, "site-packages", "test")
    (packages,) = project.glob(".venv/lib/*/site-packages")
    app = {
        f"app/{path.relative_to(packages)}": path.read_bytes()
        for path in files_below(packages, "debugpy")
    }
    layers = [
        made_images.copies(python, *(str(path) for path in modules if path.suffix != ".a")),
        made_images.programs("pwd"),
        made_images.layer(app | {"app/app.py": (project / "app.py").read_bytes()}),
    ]
    image = made_images.image(layers, Cmd=[python, "app.py"], WorkingDir="/app")
    made_images.write_layout(archive.with_suffix(".oci"), {"example.com/shop:1": image})
    with tarfile.open(archive, "w") as tar:
        tar.add(archive.with_suffix(".oci"), ".")


def files_below(directory, *omitted):
    for parent, folders, files in os.walk(directory):
        folders[:] = set(folders) - {"__pycache__", *omitted}
        yield from (Path(parent, name) for name in files)


def evaluate_at_return(project, expression):
    """Does what the guide's reader does in an editor."""
    line = (project / "app.py").read_text().partition("return ")[0].count("\n") + 1
    with (
        socket.create_connection(("127.0.0.1", 5678), PATIENCE_SECONDS) as connection,
        connection.makefile("rwb") as stream,
    ):
        debugger = Debugger(stream)
        debugger.call("initialize", adapterID="debugpy")
        debugger.send("attach", connect={"host": "localhost", "port": 5678})
        debugger.receive("initialized")
        debugger.call(
            "setBreakpoints", source={"path": f"{HOME}/shop/app.py"}, breakpoints=[{"line": line}]
        )
        debugger.call("configurationDone")
        with socket.create_connection(("127.0.0.1", 8080), PATIENCE_SECONDS) as browser:
            browser.sendall(b"GET / HTTP/1.1\r\nHost: shop.localhost\r\n\r\n")
            thread = debugger.receive("stopped")["threadId"]
            frame = debugger.call("stackTrace", threadId=thread)["stackFrames"][0]["id"]
            value = debugger.call("evaluate", expression=expression, frameId=frame)["result"]
            debugger.call("disconnect")
    return value


class Debugger:
    """A client of the Debug Adapter Protocol."""

    def __init__(self, stream):
        self._stream = stream
        self._sent = 0

    def call(self, command, **arguments):
        self.send(command, **arguments)
        return self.receive(command)

    def send(self, command, **arguments):
        self._sent += 1
        request = {"seq": self._sent, "type": "request", "command": command, "arguments": arguments}
        body = json.dumps(request).encode()
        self._stream.write(b"Content-Length: %d\r\n\r\n%s" % (len(body), body))
        self._stream.flush()

    def receive(self, name):
        """Return the body of the next response or event of this name."""
        while True:
            length = int(self._stream.readline().split()[1])
            self._stream.readline()
            message = json.loads(self._stream.read(length))
            assert message.get("success", True), message
            if name in (message.get("command"), message.get("event")):
                return message.get("body")
