"""Starts a place with runc, checks that it is that place, and removes it afterward."""

import contextlib
import json
import shutil
import socket
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path
from subprocess import PIPE

from tests.places import bundle, gateway
from tests.places.catalog import Place
from tests.places.seccomp_profiles import PODMAN_PROFILE
from tests.places.servers import Servers

TRAITS = bundle.CHECKOUT / "tests/places/traits.py"
# The output goes around runc, which would wait for every background job that holds its pipes.
PASS_OUTPUT = ("/bin/sh", "-c", 'exec "$@" 3>&1 4>&2', "sh")
TAKE_OUTPUT = ("/bin/sh", "-c", 'exec "$@" >&3 2>&4 3>&- 4>&-', "sh")


def obstacle() -> str:
    """Return why no place can be made here, or an empty string."""
    if not (shutil.which("runc") and PODMAN_PROFILE.exists()):
        return "places need runc in the PATH and golang-github-containers-common; see .ci/install"
    if subprocess.run(["unshare", "--mount", "true"], capture_output=True, check=False).returncode:
        return "places need the right to make namespaces, which root has outside a container"
    return ""


@contextlib.contextmanager
def visit(
    place: Place,
    shared: Sequence[Path] = (),
    *,
    online: bool = False,
    servers: Servers | None = None,
) -> Iterator[list[str]]:
    """Yield the prefix that runs a command in the place, as `docker exec` does.

    Commands start in the first of the `shared` directories, or else in the checkout. No process
    outlasts the visit, and no file outside those directories. Unless the place is `online`, in the
    machine's network, it has no route out. A lived-in place runs `servers`, or else its own.
    """
    if online and place.is_lived_in:
        raise ValueError(f"{place.name} would take the ports of this machine if it were online")
    with (
        tempfile.TemporaryDirectory(prefix="podling-place-") as name,
        socket.socket(socket.AF_UNIX) as keeper,
    ):
        directory = Path(name)
        bundle.write(directory, place, shared, online=online)
        # The seccomp listeners that runc sends here stay open, because they are never received.
        keeper.bind(str(directory / bundle.LISTENER_SOCKET))
        keeper.listen(socket.SOMAXCONN)
        runc = [shutil.which("runc"), "--root", str(directory / "state")]
        start = [*runc, "run", "--bundle", name, directory.name]
        with contextlib.ExitStack() as stack:
            if place.name == "network-home":
                stack.enter_context(_like_a_network_home(directory / "home"))
            first = stack.enter_context(subprocess.Popen(start, stdin=PIPE, stdout=PIPE))
            assert first.stdout.readline(), f"runc could not start {place.name}"
            home = f"HOME={place.home}" if place.home else "--unset=HOME"
            enter = [*runc, "exec", "--preserve-fds=2", directory.name]
            prefix = [*PASS_OUTPUT, *enter, *TAKE_OUTPUT, "env", home]
            _verify(place, prefix)
            if place.is_lived_in:
                pid = json.loads(subprocess.check_output([*runc, "state", directory.name]))["pid"]
                stack.enter_context(gateway.connected_to(pid))
                stack.enter_context((servers or Servers()).beside(pid))
            yield prefix


@contextlib.contextmanager
def _like_a_network_home(home: Path) -> Iterator[None]:
    """Cover a directory with FUSE, which lacks attributes and hides open files that are deleted."""
    subprocess.run(["bindfs", "--xattr-none", home, home], check=True)
    try:
        yield
    finally:
        subprocess.run(["umount", "--lazy", home], check=True)


def _verify(place: Place, prefix: list[str]) -> None:
    command = [*prefix, sys.executable, "-IS", TRAITS]
    found = subprocess.check_output(command, stdin=subprocess.DEVNULL, text=True).strip()
    assert found == place.traits, f"{place.name} should have [{place.traits}], but has [{found}]"
