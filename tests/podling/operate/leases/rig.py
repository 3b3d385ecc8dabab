"""The holder node-b and the grantor node-a, with a real API, fence and container process."""

import contextlib
import os
import subprocess

from podling.aiokit.system.ids import random_uuid
from podling.aiokit.timing.clock import system_wall_clock
from podling.cluster.layout import Layout
from podling.cluster.state.cluster_file import AGENT
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.objects import volume_lease
from podling.kube.objects.volume_lease import Lease
from podling.kube.objects.volume_state import Mark
from podling.launcher.forking import process_lock
from podling.node import lease_files
from podling.node.cripb import api_pb2 as cri
from podling.node.kubelet.logs.log_directory import LogDirectory
from podling.node.kubelet.volumes import lease_gate
from podling.node.runtime.cri.record_files import RecordFiles
from podling.node.runtime.cri.records import ContainerRecord
from podling.node.runtime.shim import process_table
from podling.node.runtime.shim.process_files import ProcessFiles
from podling.node.runtime.shim.protocol import ProcessRecord
from podling.node.volume_marks import VolumeMarks
from podling.operate.leases.grants import Grantor
from podling.operate.leases.held import Holder
from podling.operate.leases.peers import Peers
from podling.operate.machines import agent_client
from tests.lean_api import LeanApiServer
from tests.podling.diagnosis.placed_volumes import volume
from tests.podling.operate.volumes.agent import disk_rig
from tests.waiting import until

FOLDER = "local.podling.io/node-b/pv-data"
LEASE = Lease(format=1, term="one", grantor="node-a", seconds=4.0)
VOLUME = kinds.PERSISTENT_VOLUME


class Rig(contextlib.AsyncExitStack):
    def __init__(self, top):
        super().__init__()
        disk_rig.prepare(top)
        self.layout, self.other = Layout.at(top / "node-b"), Layout.at(top / "node-a")
        self.grantor = Grantor(self.other.volumes)
        self.granting, self.holding = contextlib.AsyncExitStack(), contextlib.AsyncExitStack()
        self.links = self.layout.data("node-b") / "kubelet/pods/uid/volumes"
        self.links.mkdir(parents=True)
        (self.layout.volumes / FOLDER).mkdir(parents=True)
        (self.links / "data").symlink_to(self.layout.volumes / FOLDER)
        VolumeMarks(self.layout.volumes).write(FOLDER, Mark("id"))

    async def __aenter__(self):
        self.callback(self._kill_fences)
        api = await self.enter_async_context(LeanApiServer(system_wall_clock, random_uuid))
        self.client = Client(api, user_agent="test")
        await self.client.create(VOLUME, volume())
        session = await self.enter_async_context(agent_client.session(self.layout, AGENT))
        self.peers = Peers(self.layout, session, lambda: disk_rig.MACHINES)
        self.enter_context(os.fdopen(process_lock.hold(self.layout.lock("node-b"))))
        self.push_async_exit(self.granting)
        self.push_async_exit(self.holding)
        await self.granting.enter_async_context(disk_rig.agent(self.other, self.grantor))
        await self.start_holder()
        return self

    async def start_holder(self):
        self.holder = Holder(self.layout, self.client, self.peers)
        await self.holder.start()
        self.holding.push_async_callback(self.holder.stop)

    def container(self, *command, **options):
        """Return a process that the files of the node describe as a container of the pod."""
        process = self.enter_context(subprocess.Popen(command or ["sleep", "100"], **options))
        self.callback(process.kill)
        self.record_container(process.pid)
        return process

    def record_container(self, pid):
        records = RecordFiles(self.layout.data("node-b") / "runtime")
        records.folder("pod").mkdir(parents=True, exist_ok=True)
        pod = {"metadata": {"name": "db", "namespace": "shop", "uid": "uid"}}
        log = str(LogDirectory(self.layout.root).of(pod) / "db/0.log")
        records.save_container(
            ContainerRecord(
                id="main",
                sandbox_id="pod",
                config=cri.ContainerConfig(),
                created_at=0,
                argv=(),
                log_path=log,
            )
        )
        (files := ProcessFiles(self.layout.shim_state("node-b"))).prepare()
        ticks = process_table.stat(pid).start_ticks
        files.save(ProcessRecord("main", pid, ticks, process_table.boot_id(), 1, ran=True))

    async def volume(self):
        return await self.client.get(VOLUME, "pv-data")

    async def change(self, function):
        await self.client.update(VOLUME, function(await self.volume()))

    async def lease(self):
        return volume_lease.of(await self.volume())

    async def begin(self):
        await self.holder.begin(await self.volume(), LEASE)

    def fence(self):
        return next((file.fence() for _, file in lease_files.opened(self.layout.volumes)), None)

    async def outlasts_a_lease(self):
        beyond = self.fence().deadline + LEASE.seconds
        await until(lambda: self.fence().deadline > beyond, "the lease is renewed")

    def why_closed(self):
        return lease_gate.why_closed(self.links, self.layout.volumes)

    def _kill_fences(self):
        for _, file in lease_files.opened(self.layout.volumes):
            file.kill_fence()
