"""The servers that are compared, and how each is started, measured and stopped."""

import asyncio
import base64
import contextlib
import json
import os
import shlex
import signal
import ssl
import subprocess
import sys
import time
import uuid
from abc import ABC, abstractmethod
from pathlib import Path
from typing import Self
from urllib.parse import urlsplit

from beside.client import PATIENCE, POLL_SECONDS, Connection
from podling.aiokit.system import pidfds
from podling.aiokit.timing.clock import system_wall_clock
from podling.cluster.identity.certificates import Authority, Subject
from podling.kube.encoding import config_files
from podling.launcher.forking import process_lock
from tests.ports import free_ports

PROGRAMS = "etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler"
HOST = "127.0.0.1"
PODLING = str(Path(sys.executable).with_name("podling"))
IDLE = 0.08
"""A server counts as idle when it uses fewer CPU cores than this."""


class Server(ABC):
    """Server processes, and the way to their API. Leaving the `with` block stops them."""

    url: str
    tls: ssl.SSLContext
    pids: list[int]

    def __init__(self) -> None:
        self._connections: list[Connection] = []

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        for connection in self._connections:
            connection.close()
        self.stop()

    @abstractmethod
    async def start(self) -> None:
        """Start the processes, and return when they report that they are ready."""

    @abstractmethod
    def stop(self) -> None:
        """End the processes."""

    async def connect(self, url: str = "") -> Connection:
        parts = urlsplit(url or self.url)
        tls = self.tls if parts.scheme == "https" else None
        streams = await asyncio.open_connection(parts.hostname, parts.port, ssl=tls, limit=1 << 26)
        self._connections.append(Connection(*streams))
        return self._connections[-1]

    def cpu_seconds(self) -> float:
        # These are the clocks of clock_getcpuclockid(3), which are finer than the ticks in /proc.
        return sum(time.clock_gettime((~pid << 3) | 2) for pid in self.pids)

    async def cores_used(self, seconds: float) -> float:
        began, used = time.monotonic(), self.cpu_seconds()
        await asyncio.sleep(seconds)
        return (self.cpu_seconds() - used) / (time.monotonic() - began)

    async def settle(self) -> None:
        async with asyncio.timeout(PATIENCE):
            while await self.cores_used(0.5) > IDLE:
                pass


class Programs(Server):
    """Kubernetes' programs, or Podling's replacements for them, started as envtest starts them.

    With `controllers`, the controller manager and the scheduler run too.
    """

    def __init__(
        self, programs: dict[str, str], folder: Path, controllers: str = "", *, fsync: bool = True
    ) -> None:
        super().__init__()
        self._programs, self._folder = programs, folder
        self._controllers, self._fsync = controllers, fsync
        self._processes: dict[str, subprocess.Popen[bytes]] = {}
        self._port, self._etcd_port, self._peer_port = free_ports(3)
        self.url = f"https://{HOST}:{self._port}"
        # Making certificates is not timed, because Go takes only milliseconds for it.
        authority = Authority.create("benchmark", system_wall_clock)
        authority.save(folder / "ca.crt", folder / "ca.key")
        for subject, name in (
            (Subject("apiserver", addresses=(HOST,)), "apiserver"),
            (Subject("accounts"), "accounts"),
            (Subject("admin", ("system:masters",)), "admin"),
            (Subject("system:kube-scheduler"), "kube-scheduler"),
            (Subject("system:kube-controller-manager"), "kube-controller-manager"),
        ):
            authority.issue(subject, folder / f"{name}.crt", folder / f"{name}.key")
        self.tls = _client_tls(folder / "ca.crt", folder / "admin.crt", folder / "admin.key")

    def ask_for_help(self) -> None:
        """Run both programs with `--help`, from which envtest learns their flags."""
        for name in ("etcd", "kube-apiserver"):
            command = [self._programs[name], "--help"]
            subprocess.run(command, env=_environment(), capture_output=True, check=True)

    async def start(self) -> None:
        etcd = f"http://{HOST}:{self._etcd_port}"
        self._run(
            "etcd",
            data_dir=self._folder / "data",
            listen_client_urls=etcd,
            advertise_client_urls=etcd,
            listen_peer_urls=f"http://{HOST}:{self._peer_port}",
            **({} if self._fsync else {"unsafe_no_fsync": "true"}),
        )
        await self._wait_for(etcd, "/health")
        self._run(
            "kube-apiserver",
            etcd_servers=etcd,
            bind_address=HOST,
            advertise_address=HOST,
            endpoint_reconciler_type="none",  # The reconciler refuses a loopback address.
            secure_port=self._port,
            cert_dir=self._folder,
            client_ca_file=self._folder / "ca.crt",
            authorization_mode="Node,RBAC" if self._controllers else "RBAC",
            allow_privileged="true",
            disable_admission_plugins=(
                "TaintNodesByCondition" if self._controllers else "ServiceAccount"
            ),
            service_account_issuer=self.url,
            service_account_key_file=self._folder / "accounts.crt",
            service_account_signing_key_file=self._folder / "accounts.key",
            service_cluster_ip_range="10.0.0.0/24",
        )
        await self._wait_for(self.url, "/readyz")
        if self._controllers:
            self._run_manager(
                "kube-controller-manager",
                controllers=self._controllers,
                use_service_account_credentials="true",
                service_account_private_key_file="accounts.key",
                root_ca_file="ca.crt",
                cluster_signing_cert_file="ca.crt",
                cluster_signing_key_file="ca.key",
                flex_volume_plugin_dir=self._folder / "flex",
            )
            self._run_manager("kube-scheduler")

    def stop(self) -> None:
        for process in self._processes.values():
            process.kill()
            process.wait()

    def _run_manager(self, name: str, **flags: object) -> None:
        user = {"client-certificate": f"{name}.crt", "client-key": f"{name}.key"}
        cluster = {"server": self.url, "certificate-authority": "ca.crt"}
        config = {
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": "c", "cluster": cluster}],
            "users": [{"name": "u", "user": user}],
            "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
            "current-context": "c",
        }
        path = self._folder / f"{name}.kubeconfig"
        path.write_text(json.dumps(config))
        unlimited = {"kube_api_qps": 5000, "kube_api_burst": 5000}
        self._run(name, kubeconfig=path, secure_port=0, **unlimited, **flags)

    def _run(self, name: str, **flags: object) -> None:
        command = [self._programs[name]]
        command += [f"--{flag.replace('_', '-')}={value}" for flag, value in flags.items()]
        with (self._folder / f"{name}.log").open("wb") as log:
            self._processes[name] = subprocess.Popen(
                command, cwd=self._folder, env=_environment(), stdout=log, stderr=log
            )
        self.pids = [process.pid for process in self._processes.values()]

    async def _wait_for(self, url: str, path: str) -> None:
        async with asyncio.timeout(PATIENCE):
            while True:
                with contextlib.suppress(OSError, asyncio.IncompleteReadError):
                    return await (await self.connect(url)).until(200, "GET", path)
                for name, process in self._processes.items():
                    if process.poll() is not None:
                        raise RuntimeError((self._folder / f"{name}.log").read_text()[-2000:])
                await asyncio.sleep(POLL_SECONDS)


class WarmServers:
    """The warm fork servers that clusters leave behind, kept apart from those of other commands."""

    def __init__(self) -> None:
        self._pidfds: list[int] = []
        self.end()

    def adopt(self, root: Path) -> None:
        """Remember the warm server that the running cluster in `root` has started, if any."""
        own = processes_of(root)
        with contextlib.suppress(OSError, KeyError):
            parent = own["forkserver"]
            children = Path(f"/proc/{parent}/task/{parent}/children").read_text().split()
            self._pidfds += map(pidfds.pidfd_open, set(map(int, children)) - set(own.values()))

    def end(self) -> None:
        """End them, so that the next start is a cold one."""
        while self._pidfds:
            descriptor = self._pidfds.pop()
            with contextlib.suppress(ProcessLookupError):
                pidfds.pidfd_send_signal(descriptor, signal.SIGTERM)
            os.close(descriptor)
        # Only commands with equal `LC_*` variables share a warm server.
        os.environ["LC_BENCHMARK"] = uuid.uuid4().hex


class Podling(Server):
    """A cluster from `podling up` with the given flags."""

    def __init__(self, warm: WarmServers, folder: Path, *flags: str) -> None:
        super().__init__()
        self._warm, self._folder, self._flags = warm, folder, flags
        self.root = folder / "cluster"

    @property
    def pids(self) -> list[int]:  # type: ignore[override]
        return list(processes_of(self.root).values())

    async def start(self) -> None:
        _podling("--dir", str(self.root), "up", "--network=loopback", *self._flags)
        config = config_files.parse((self.root / "kubeconfig").read_bytes())
        fields = config["clusters"][0]["cluster"] | config["users"][0]["user"]
        names = "certificate-authority", "client-certificate", "client-key"
        for name in names:
            (self._folder / name).write_bytes(base64.b64decode(fields[f"{name}-data"]))
        self.url, self.tls = fields["server"], _client_tls(*(self._folder / n for n in names))

    async def restart(self) -> None:
        self._warm.adopt(self.root)
        _podling("--dir", str(self.root), "down")
        await self.start()

    def stop(self) -> None:
        self._warm.adopt(self.root)
        _podling("--dir", str(self.root), "down", "--purge")


def envtest_programs() -> dict[str, str]:
    """Return the programs that `podling envtest` puts in place of the real ones."""
    exports = dict(word.split("=", 1) for word in shlex.split(_podling("envtest")) if "=" in word)
    return {
        "etcd": exports["TEST_ASSET_ETCD"],
        "kube-apiserver": exports["TEST_ASSET_KUBE_APISERVER"],
    }


def processes_of(root: Path) -> dict[str, int]:
    """Return the ID of each process of the cluster in `root`, by name."""
    holders = {path.stem: process_lock.holder(path) for path in root.glob("run/*.lock")}
    return {name: holder.pid for name, holder in holders.items() if holder}


def _podling(*arguments: str) -> str:
    command = [PODLING, *arguments]
    done = subprocess.run(command, env=_environment(), capture_output=True, text=True, check=False)
    if done.returncode:
        raise RuntimeError(f"podling {' '.join(arguments)} failed:\n{done.stderr[-2000:]}")
    return done.stdout


def _environment() -> dict[str, str]:
    # Some images set this variable, which would make every command compile its modules again.
    return {name: value for name, value in os.environ.items() if name != "PYTHONDONTWRITEBYTECODE"}


def _client_tls(authority: Path, certificate: Path, key: Path) -> ssl.SSLContext:
    context = ssl.create_default_context(cafile=authority)
    context.load_cert_chain(certificate, key)
    return context
