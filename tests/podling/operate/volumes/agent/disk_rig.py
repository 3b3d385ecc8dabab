"""Three machine agents in this process, each with a directory and an address of its own."""

import contextlib
import os
import shutil
from dataclasses import replace
from ipaddress import IPv4Address
from pathlib import Path

from podling.aiokit.timing.clock import system_wall_clock
from podling.cluster.identity import credentials
from podling.cluster.layout import Layout
from podling.cluster.machines import roster
from podling.cluster.machines.roster import Machine, Roster
from podling.cluster.state import cluster_file
from podling.cluster.state.cluster_file import AGENT, MachineEntry
from podling.launcher.forking import process_lock
from podling.node.cripb import api_pb2 as cri
from podling.node.runtime.cri.record_files import RecordFiles
from podling.node.runtime.cri.records import SandboxRecord
from podling.node.runtime.shim import process_table
from podling.node.runtime.shim.process_files import ProcessFiles
from podling.node.runtime.shim.protocol import ProcessRecord
from podling.operate.agent.agent_server import AgentServer
from podling.operate.agent.replica_monitor import ReplicaMonitor
from podling.operate.agent.reporter import Reporter
from podling.operate.machines import agent_client
from podling.operate.volumes.agent.remote_disks import RemoteDisks
from tests.podling.cluster.state.sample import CLUSTER

# The agent's port is fixed, so each test process takes addresses of its own.
MACHINES = tuple(
    Machine(name, str(IPv4Address("127.64.0.0") + os.getpid() % (1 << 20) * 4 + n), f"uid-{name}")
    for n, name in enumerate("abc")
)


def prepare(top):
    """Create the directories of the machines below `top`."""
    for machine in MACHINES:
        layout = Layout.at(top / machine.node_name)
        layout.create()
        for each in (top / "node-a" / "pki").glob("ca.*") if machine.name != "a" else ():
            shutil.copy(each, layout.pki)
        entry = MachineEntry(machine.name, machine.address, machine.uid, False)
        cluster_file.save(cluster := replace(CLUSTER, machine=entry), layout.cluster_file)
        roster.save(Roster(CLUSTER.cluster_id, MACHINES), layout)
        credentials.ensure(layout, cluster, system_wall_clock, lambda _: None)


@contextlib.asynccontextmanager
async def agent(layout, grantor=None):
    cluster = cluster_file.load(layout.cluster_file)
    async with agent_client.session(layout, AGENT) as session:
        monitor = ReplicaMonitor(layout, cluster.machine.uid, session, print)
        reporter = Reporter(layout, cluster, session, monitor, None, None, system_wall_clock)
        server = AgentServer(layout, cluster.machine.address, reporter, None, grantor=grantor)
        await server.start()
        try:
            yield
        finally:
            await server.stop()


def _record_container(layout, node, pid, uid):
    records = RecordFiles(layout.data(node) / "runtime")
    records.folder(pod := f"pod-{uid}").mkdir(parents=True, exist_ok=True)
    config = cri.PodSandboxConfig(metadata=cri.PodSandboxMetadata(uid=uid))
    records.save_sandbox(SandboxRecord(pod, config, 0, ()))
    records.record_path(pod, main := f"main-{uid}").touch()
    (files := ProcessFiles(layout.shim_state(node))).prepare()
    ticks = process_table.stat(pid).start_ticks
    files.save(ProcessRecord(main, pid, ticks, process_table.boot_id(), 1, ran=True))


class Directories:
    """The part of a `Rig` that acts on the directories in `layouts`."""

    def path(self, folder):
        return self.layouts[folder.split("/")[1]].volumes / folder

    def write(self, folder, content):
        path = self.path(folder)
        path.mkdir(parents=True, exist_ok=True)
        if content:
            (path / "file").write_text(content)
        else:
            (path / "file").unlink(missing_ok=True)
        if content is None:
            path.rmdir()

    def read(self, folder):
        return self.read_aside("", self.path(folder)) if self.path(folder).exists() else None

    def read_aside(self, node, path):
        return "".join(each.read_text() for each in Path(path).iterdir())

    @contextlib.contextmanager
    def pod(self, folder, pid=None, uid="uid"):
        """The pod has no process, unless `pid` names one."""
        layout = self.layouts[node := folder.split("/")[1]]
        link = layout.data(node) / f"kubelet/pods/{uid}/volumes/data"
        link.parent.mkdir(parents=True, exist_ok=True)
        link.symlink_to(self.path(folder))
        if pid is not None:
            _record_container(layout, node, pid, uid)
        with contextlib.ExitStack() as node_runs:
            if process_lock.holder(layout.lock(node)) is None:
                node_runs.enter_context(os.fdopen(process_lock.hold(layout.lock(node))))
            yield
        link.unlink()


class AgentRig(Directories):
    """The `Rig` of `tests.contract.disks`, in a directory that `prepare` has filled."""

    def __init__(self, top):
        self.layouts = {each.node_name: Layout.at(top / each.node_name) for each in MACHINES}
        self.disks = RemoteDisks(self.layouts["node-c"])
        self._running = {node: contextlib.AsyncExitStack() for node in self.layouts}

    async def __aenter__(self):
        for node in self.layouts:
            await self.start(node)
        return self

    async def __aexit__(self, *_):
        await self.disks.close()
        for node in self.layouts:
            await self.stop(node)

    async def start(self, node):
        await self._running[node].enter_async_context(agent(self.layouts[node]))

    async def stop(self, node):
        await self._running[node].aclose()
