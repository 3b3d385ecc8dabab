"""The supervisor, which keeps this machine's processes running, and its systemd service.

The supervisor only detects that a process is missing. It then runs `podling up` as a separate
process, which uses whatever version is installed by then and stays inside the unit's cgroup.
"""

import contextlib
import os
import re
import shlex
import signal
import subprocess
import sys
from pathlib import Path

from podling.aiokit import durable_files, user_paths
from podling.aiokit.backoff import Backoff
from podling.cluster.layout import Layout
from podling.cluster.private_files import write_private
from podling.cluster.state import cluster_file
from podling.launcher.drill_traces import DrillTraces
from podling.launcher.forking import fork_client, process_lock

NAME = "supervisor"
INTERVAL, INTERVAL_MAX = 1.0, 30.0
"""The first and the maximum interval between checks in seconds. It doubles while `up` fails."""
UP_SECONDS = 20

KEPT_VARIABLES = (
    "PATH", "HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY", "http_proxy", "https_proxy", "no_proxy",
    "SSL_CERT_FILE", "SSL_CERT_DIR",
)  # fmt: skip
"""Environment variables copied into the service, which inherits nothing from the shell.

They determine how other servers are reached.
"""

UNIT = """\
# Written by `podling install`.
[Unit]
Description=Podling
Wants=network-online.target
After=network-online.target time-sync.target remote-fs.target
# Pods may use this machine's exports until they have stopped.
After=nfs-server.service
ConditionPathExists={cluster_file}

[Service]
ExecStart={podling} supervise
ExecStop={podling} down
{environment}
Restart=on-failure
RestartSec=2
# Pods get cgroups below this one, and one that runs out of memory ends only itself.
Delegate=yes
OOMPolicy=continue
TasksMax=infinity
# `podling down` waits for the grace periods of the pods, and no longer.
TimeoutStopSec=30min

[Install]
WantedBy={target}
"""


def command(layout: Layout, *arguments: str) -> list[str]:
    """Return the argv that runs this installation's `podling` command on this cluster."""
    return [sys.executable, "-I", "-m", "podling", "--dir", str(layout.root), *arguments]


def spawn(layout: Layout, *arguments: str) -> "subprocess.Popen[bytes]":
    """Start a `podling` command that may outlive this process."""
    return subprocess.Popen(command(layout, *arguments), start_new_session=True)


def supervise(layout: Layout) -> None:
    """Restart missing processes until SIGTERM. Raises LauncherError and AlreadyRunning."""
    process_lock.hold(layout.lock(NAME))
    # An exception, so that `subprocess.call` ends an `up` that is under way.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
    backoff = Backoff(2 * INTERVAL, INTERVAL_MAX)
    while True:
        names = (fork_client.NAME, *cluster_file.load(layout.cluster_file).process_names)
        stopped = [name for name in names if process_lock.holder(layout.lock(name)) is None]
        missing = set(map(cluster_file.member_of, stopped)) - DrillTraces(layout).lost_nodes()
        failed = missing and subprocess.call(command(layout, "up", f"--timeout={UP_SECONDS}"))
        if not failed:
            backoff.reset()
        signal.sigtimedwait((), backoff.next() if failed else INTERVAL)


def start_service(layout: Layout) -> bool:
    """Start the service that `podling install` created, if any, and return whether that worked."""
    return _control(layout, "start")


def stop_service(layout: Layout) -> None:
    """Stop the service and wait for it, or its ExecStop could stop the next cluster in this
    directory.
    """
    _control(layout, "stop")


def is_exec_stop() -> bool:
    """Whether systemd runs this process to stop the service: see systemd.exec(5)."""
    return "SERVICE_RESULT" in os.environ


def _control(layout: Layout, verb: str) -> bool:
    service = _installed(layout)
    if service is None or misplaced_service(layout) or damaged_service(layout):
        return False
    systemctl, path = service
    return not subprocess.call([*systemctl, verb, path.name])


def _installed(layout: Layout) -> tuple[list[str], Path] | None:
    """Return the `systemctl` command and the unit file that `podling install` has recorded."""
    try:
        *systemctl, _, name = shlex.split(layout.service.read_text())
    except (OSError, ValueError):
        return None
    return systemctl, unit_directory(user="--user" in systemctl) / name


def damaged_service(layout: Layout) -> Path | None:
    """Return the file of `podling install` that has lost its content, if there is one."""
    service = _installed(layout)
    path = layout.service if service is None else service[1]
    with contextlib.suppress(OSError):
        if not path.is_symlink() and not path.read_bytes().strip(b"\0"):
            return path
    return None


def unit(layout: Layout, *, user: bool) -> str:
    """Return the text of the systemd unit. With `user`, it is for the user's own service
    manager.
    """
    private = _private_variables()
    environment = [
        f"Environment={_quoted(f'{name}={value}')}"
        for name, value in _kept_variables().items()
        if name not in private
    ]
    if private:
        environment.append(f"EnvironmentFile={str(layout.service_environment).replace('%', '%%')}")
    return UNIT.format(
        podling=" ".join(_quoted(word).replace("$", "$$") for word in command(layout)),
        cluster_file=str(layout.cluster_file).replace("%", "%%"),
        environment="\n".join(environment),
        target="default.target" if user else "multi-user.target",
    )


def save_private_environment(layout: Layout) -> None:
    """Write the secret variables to a private file. `unit` omits them because units are
    world-readable.
    """
    lines = [
        '{}="{}"\n'.format(name, re.sub(r'([\\"$`])', r"\\\1", value))
        for name, value in _private_variables().items()
    ]
    if lines:
        write_private(layout.service_environment, "".join(lines), durable=True)
    else:
        layout.service_environment.unlink(missing_ok=True)


def _kept_variables() -> dict[str, str]:
    given = {"PATH": os.defpath} | dict(os.environ)
    kept = {name: given[name] for name in KEPT_VARIABLES if given.get(name)}
    if "SSL_CERT_FILE" in kept:  # The service has another working directory.
        kept["SSL_CERT_FILE"] = os.path.abspath(kept["SSL_CERT_FILE"])
    return kept


def _private_variables() -> dict[str, str]:
    """Return the proxy environment variables whose URLs contain a password."""
    kept = _kept_variables().items()
    return {name: value for name, value in kept if name.lower().endswith("proxy") and "@" in value}


def cluster_of(unit_file: Path) -> Path | None:
    """Return the `cluster.yaml` of the cluster that a unit starts, or None if it is not Podling's
    unit.
    """
    found = re.search(r"^ConditionPathExists=(.*/cluster\.yaml)$", unit_file.read_text(), re.M)
    return Path(found[1].replace("%%", "%")) if found else None


def misplaced_service(layout: Layout) -> Path | None:
    """Return the unit of `podling install` if the cluster's directory was since moved or copied."""
    if (service := _installed(layout)) is None:
        return None
    _, path = service
    with contextlib.suppress(OSError):
        other = cluster_of(path)
        if other and not (other.exists() and other.parent.samefile(layout.root)):
            return None if other == layout.cluster_file else path
    return None


def units(layout: Layout, *, user: bool) -> list[Path]:
    """Return the units that `podling install` wrote for this cluster, even if it was since purged
    or moved. The unit of the cluster that this one was copied from is not among them.
    """
    found, heading = [], UNIT.partition("\n")[0]
    for path in sorted(unit_directory(user=user).glob("*.service")):
        with contextlib.suppress(OSError, UnicodeError):
            if path == damaged_service(layout):
                found.append(path)
            elif path.read_text().startswith(heading) and (owner := cluster_of(path)):
                was_moved = path == misplaced_service(layout) and not owner.exists()
                if was_moved or owner.resolve() == layout.cluster_file.resolve():
                    found.append(path)
    return found


def remove_unit(path: Path) -> None:
    """Remove a unit with the links that enable it, which `systemctl disable` leaves if it is
    empty.
    """
    for each in (*path.parent.glob(f"*.wants/{path.name}"), path):
        each.unlink()
        durable_files.sync_folder(each.parent)


def unit_directory(*, user: bool) -> Path:
    """Return systemd's directory for the administrator's units or this user's (systemd.unit(5))."""
    if not user:
        return Path("/etc/systemd/system")
    return user_paths.expand(os.environ.get("XDG_CONFIG_HOME") or "~/.config") / "systemd" / "user"


def _quoted(word: str) -> str:
    """Quote a word for a unit file, following systemd.syntax(7)."""
    return (
        '"'
        + word.replace("\\", "\\\\").replace('"', '\\"').replace("%", "%%").replace("\n", "\\n")
        + '"'
    )
