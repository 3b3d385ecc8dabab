"""Manages one cluster on this machine: creates it, starts missing processes, and stops it.

The code is blocking because it serves the command line, which starts processes and waits for
conditions.
"""

import contextlib
import random
import socket
import subprocess
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, BinaryIO

import podling
from podling.aiokit.system import pidfds
from podling.cluster import cluster_spec, ownership, reconfiguration
from podling.cluster.cluster_spec import ClusterSpec
from podling.cluster.config import in_memory
from podling.cluster.config.host_names import is_node_process
from podling.cluster.errors import ClusterError
from podling.cluster.layout import LAUNCHER, RESTORING, DirectoryError, Layout
from podling.cluster.machines import membership, remedies
from podling.cluster.network import addresses, cluster_network, network_claims, rootless_network
from podling.cluster.private_files import try_lock
from podling.cluster.state import cluster_file
from podling.cluster.state.cluster_file import HOLLOW_NODES, SHIM_SUFFIX, STORE_SUFFIX, Cluster
from podling.cluster.user_ids import id_mode
from podling.cluster.waiting import Deadline, WaitTimeout, reported, wait_for
from podling.launcher import (
    database_handover,
    final_sync,
    hollow_nodes,
    new_addresses,
    node_handover,
    other_hosts,
    outdated,
    purging,
    strays,
    strict_isolation,
    supervision,
    sweeping,
)
from podling.launcher.cluster_processes import ClusterProcesses
from podling.launcher.fault_board import FaultBoard
from podling.launcher.forking import (
    alert_process,
    fork_client,
    process_lock,
    process_logs,
    warm_client,
)
from podling.launcher.pod_stopping import PodStopping
from podling.launcher.startup import Startup
from podling.node.runtime.shim.isolation.credentials import register_cluster

LISTENER_SECONDS = 3.0
FORK_POLL_SECONDS = 0.002
"""A fork server that comes from a warm server answers within a few milliseconds."""
DOWN_SECONDS = 120.0
"""Seconds that `down` waits for another command on the same cluster to finish."""


class LocalCluster:
    """The cluster whose files are in `layout`; progress is reported to `say`."""

    def __init__(self, layout: Layout, rng: random.Random, say: Callable[[str], None]) -> None:
        self.layout = layout
        self._rng = rng
        self._say = say
        self._network = cluster_network.ClusterNetwork(layout, rng, say)
        self._fork = fork_client.ForkClient(layout)
        self._processes = ClusterProcesses(layout, say)
        self._pods = PodStopping(layout, say)
        self._held = contextlib.ExitStack()
        self._fork_server: subprocess.Popen[bytes] | None = None
        """The fork server's process if this process started it, because the parent must reap it."""

    def load(self) -> Cluster:
        return cluster_file.load(self.layout.cluster_file)

    def pid(self, name: str) -> int | None:
        """Return the PID of the process `name`, or None if it is not running."""
        return self._processes.pid(name)

    def is_paused(self, name: str) -> bool:
        """Return whether the process `name` was stopped by SIGSTOP."""
        return self._processes.is_paused(name)

    def up(self, spec: ClusterSpec, timeout: float, tether: int | None = None) -> Cluster:
        """Create the cluster if needed, start its missing processes, and wait until all is Ready.

        `timeout` is in seconds and covers everything. Processes started by then keep running, and
        another `up` can wait for them.

        `tether` is the read end of a pipe. When its last write end closes, however its holder
        ended, the whole cluster is killed and its directory is removed.
        """
        other_hosts.check(self.layout)
        with contextlib.closing(self._network), self._held:
            return self._up(spec, timeout, tether)

    def _up(self, spec: ClusterSpec, timeout: float, tether: int | None) -> Cluster:
        deadline = Deadline(timeout, self._say)
        if not self.layout.cluster_file.exists():  # A restart must not undo a later flag.
            spec = cluster_spec.with_variables(spec)
        changes = reconfiguration.requested(spec, self._say)
        if not self.layout.lock(fork_client.NAME).exists():
            strays.check_none(self.layout)
        if self.layout.cluster_file.exists():
            self.layout.check_owner()
            self._check_changes(spec, changes)
            supervision.renew(self.layout, self._say)
            if self._stop_outdated(deadline):
                deadline = Deadline(timeout, self._say)  # Pods may have taken long to stop.
            supervision.defer(self.layout, deadline)
        else:  # A refusal must not leave a directory behind.
            spec = strict_isolation.for_new(spec)
            cluster_spec.check_network(spec)
            reconfiguration.check_version(spec, None)
        with self.one_at_a_time(deadline), contextlib.closing(self._network):
            register_cluster(self.layout.root)
            with deadline.paused():  # Unpacking images may take long.
                self._prepare_files(spec)
            cluster, listener = self._load_or_design(spec, changes)
            if tether is None:  # A cluster that ends with its owner is never started again.
                addresses.claim(cluster, self.layout.cluster_file)
            if problem := membership.lost_address(cluster, self.layout):
                raise ClusterError(problem)
            if cluster.rootless_network:
                rootless_network.check_helper()
            else:
                self._network.hold(cluster.network)
                self._network.route_subnets(cluster)
            membership.link_shared_volumes(self.layout, cluster)
            if cluster.machine is not None:
                membership.check_not_removed(self.layout, cluster.machine)
            former, cluster = cluster, self._reconfigure(cluster, changes)
            is_new = self._start_fork_server(cluster, listener, tether, deadline)
            self._ensure_credentials(cluster)
            Startup(self.layout, cluster, self._say).run(deadline)
            if cluster != former:
                self._fork.wait_for_former_ports()
            if cluster.established and spec.hollow_nodes is not None:
                hollow_nodes.delete_surplus(self.layout, cluster)
            if is_new and not cluster.machine:
                self._leave_warm_server()
            return cluster_file.note_start(cluster, self.layout.cluster_file)

    def _prepare_files(self, spec: ClusterSpec) -> None:
        """Settle who owns the files of pods, and have the stored images unpacked accordingly."""
        members = set(self.running()) - {supervision.NAME, fork_client.NAME}
        if not spec.in_memory:
            id_mode.settle(self.layout, spec.user_ids, running=bool(members))
        if self.layout.image_store.exists():  # Otherwise its code is not even imported.
            from podling.launcher.checks import stored_images

            stored_images.recover(self.layout, self._say, sweep=not members)

    def _leave_warm_server(self) -> None:
        if (address := warm_client.address()) and not warm_client.is_taken(address):
            self._fork.keep_warm(address)

    def _check_changes(self, spec: ClusterSpec, changes: Mapping[str, Any]) -> None:
        """Refuse impossible changes before anything is stopped. Also refuse to pass a stored
        cluster off as an in-memory one, or to restart one of those.
        """
        cluster = self.load()
        if cluster.machine is None:  # A machine must come back after renewing its certificates.
            outdated.refuse_too_old(outdated.find(self.layout, cluster), cluster)
        planned, _ = reconfiguration.plan(cluster, changes)
        strict_isolation.check(planned)
        changed = planned != cluster
        if not cluster.in_memory:
            if spec.in_memory:
                raise ClusterError(
                    f"the cluster in {self.layout.root} is not in memory: choose another --dir, or "
                    f"{cluster_file.MAKE_ROOM}"
                )
            return
        in_memory.check(spec)
        if self.pid(cluster.hollow_process) and (changed or outdated.find(self.layout, cluster)):
            why = "changing settings" if changed else "another version of Podling"
            raise ClusterError(f"{why} needs a restart, in which {in_memory.LOSES_OBJECTS}")

    def _stop_outdated(self, deadline: Deadline) -> bool:
        """Stop the processes that run an earlier version, and return whether there were any.

        In a multi-machine cluster this is left to `podling upgrade`, which first checks the other
        machines.
        """
        cluster = self.load()
        if cluster.machine is not None or not outdated.find(self.layout, cluster):
            return False
        with self.one_at_a_time(deadline):
            old = outdated.find(self.layout, cluster)  # Another `up` may have been quicker.
            if old:
                pods = "its pods restart too" if old.restarts_pods else "its pods keep running"
                self._say(
                    f"the cluster runs {old.code}: restarting it with {podling.__version__}; {pods}"
                )
                if old.restarts_pods:
                    self._stop_pods_and_nodes(None)
                else:
                    from podling.launcher.port_parking import PortParking

                    parking = PortParking(self.layout, self._network, self._say)
                    self._held.enter_context(contextlib.closing(parking)).take(cluster)
                self._stop_in_order(old.restart)
                self.stop([fork_client.NAME])
        return True

    def _ensure_credentials(self, cluster: Cluster) -> None:
        """Create or renew credentials. If those of the CA or the machine are renewed, this stops
        the processes, which read them only at startup.
        """
        files = map(self.layout.certificate, ("ca", cluster_file.AGENT))
        before = {file: file.read_bytes() for file in files if file.exists()}
        for text in self._fork.ensure_credentials():
            self._say(text)
        if any(file.read_bytes() != content for file, content in before.items()):
            self.stop([name for name in cluster.process_names if not name.endswith(SHIM_SUFFIX)])

    def check_startable(self) -> None:
        """Raise ForkServerError if `start` could not start anything now."""
        self._fork.ping()

    def start(self, name: str) -> int:
        """Start one process of a running cluster and return its PID."""
        FaultBoard(self.layout).end_silence([name])
        return self._fork.start(name)

    def down(
        self, *, purge: bool, keep_volumes: bool = False, grace_period: int | None = None
    ) -> bool:
        """Stop every process, pods first, and return whether there was a cluster.

        `purge` then deletes all of the cluster's data. Pods are stopped as if deleted, within
        `grace_period` seconds if given. Without it, a purge that keeps no data skips hooks and
        grace periods.
        """
        other_hosts.check(self.layout)
        if not self._end_strays() and not self.layout.has_traces():
            if (self.layout.root / "run").exists():  # It looks like a cluster, so say why not.
                self.layout.check_no_foreign_files()
            return False
        FaultBoard(self.layout).clear()  # first, so that the pods can stop gracefully
        graceful = not purge or keep_volumes or grace_period is not None
        database_handover.hand_over(self.layout, self._say)
        if self.layout.service.exists() and not supervision.is_exec_stop():
            # Its ExecStop is another `down`, which knows neither our options nor our terminal. That
            # one must not come here: when this block ends, the kubelets would start the pods again.
            with (
                alert_process.silenced(self.layout),
                final_sync.relayed(self.layout, self._say),
                self._pods.stopped(grace_period if graceful else 0),
                reported(lambda: "systemd to stop the service", self._say),
            ):
                supervision.stop_service(self.layout)
        # Root may stop any cluster: that leaves no files behind.
        with (
            self.one_at_a_time(Deadline(DOWN_SECONDS, self._say), any_owner=True),
            alert_process.silenced(self.layout),
        ):
            supervision.stop(self.layout)
            if graceful:
                self._stop_pods_and_nodes(grace_period)
            if final_sync.is_needed(self.layout):
                self._stop_nodes(self.running())
                sweeping.end_processes(self.layout, self._say)
                final_sync.leave_copies(self.layout, self._say)
            self._stop_in_order(self.running())
            self.stop([fork_client.NAME])
            sweeping.end_processes(self.layout, self._say)
            sweeping.release(self.layout)
            self._network.remove()
            self._reap_fork_server()
            if purge:
                self._say(f"removing {self.layout.root}")
                purging.purge(self.layout, self._say, keep_volumes=keep_volumes)
        if purge:
            purging.finish(self.layout)
        network_claims.renew()
        return True

    def _end_strays(self) -> bool:
        """End the processes whose cluster files were removed, and return whether there were any."""
        found = strays.find(self.layout)
        if found:
            names = ", ".join(map(str, found))
            self._say(f"files of the cluster were removed while it was running: ending {names}")
            strays.end(found)
            # Whatever is left in the directory is known to be the cluster's.
            ownership.mark(self.layout.root)
        return bool(found)

    def upgrade(self, timeout: float) -> None:
        """Restart all but the shims with new code. The node is last, and serves until then."""
        cluster, deadline = self.load(), Deadline(timeout, self._say)
        with self.one_at_a_time(deadline):
            nodes = [node.name for node in cluster.nodes if self.pid(node.name)]
            self._stop_in_order([n for n in cluster.process_names if not is_node_process(n)])
            self.stop([fork_client.NAME])
        try:
            self.up(ClusterSpec(), deadline.remaining / 3)
        except ClusterError as error:  # The old node process may be what is wrong.
            self._say(f"warning: {error}")
        with self.one_at_a_time(deadline):
            self.check_startable()
            for name in nodes:
                node_handover.replace(self.layout, name, self._say)
        self.up(ClusterSpec(), deadline.remaining)

    def restart(self, timeout: float, *, pods: bool, new_code: bool) -> None:
        """Restart the cluster's processes, so that they load the certificates now on disk.

        Shims, and with them the pods, restart only if `pods` is true. The fork server, which holds
        the imported code of all processes, restarts only if `new_code` is true.
        """
        deadline = Deadline(timeout, self._say)
        with self.one_at_a_time(deadline):
            names = self.load().process_names
            if pods:
                self._stop_pods_and_nodes(None)
                deadline = Deadline(timeout, self._say)  # Grace periods may be longer than it.
            self._stop_in_order([n for n in names if pods or not n.endswith(SHIM_SUFFIX)])
            if new_code:
                self.stop([fork_client.NAME])
        self.up(ClusterSpec(), deadline.remaining)

    def _stop_pods_and_nodes(self, grace_period: int | None) -> None:
        """Stop the pods, then the node processes, which would restart pods after a shim's end."""
        with self._pods.stopped(grace_period):
            nodes = [name for name in self.running() if is_node_process(name)]
            self.stop([name for name in nodes if not name.endswith(SHIM_SUFFIX)])

    def _stop_nodes(self, running: Sequence[str]) -> list[str]:
        nodes = [name for name in running if is_node_process(name) or name == HOLLOW_NODES]
        if nodes:
            self._say("stopping the nodes")
        self.stop(nodes)
        return nodes

    def _stop_in_order(self, running: Sequence[str]) -> None:
        nodes = self._stop_nodes(running)
        self._say("stopping the replicas")
        stores = [name for name in running if name.endswith(STORE_SUFFIX)]
        self.stop([name for name in running if name not in (*nodes, *stores, fork_client.NAME)])
        # One by one: what a store leads it can give up only while most others still agree.
        for name in stores:
            self.stop([name])

    def running(self) -> list[str]:
        """Return the running processes, without reading `cluster.yaml`, which may be damaged."""
        return self._processes.running()

    @contextlib.contextmanager
    def one_at_a_time(self, deadline: Deadline, *, any_owner: bool = False) -> Iterator[None]:
        """Hold the cluster's command lock, so that concurrent `up` and `down` commands wait for
        each other.
        """

        def take() -> BinaryIO | None:
            try:
                self.layout.create(any_owner=any_owner)  # Each time: `down --purge` removes it.
            except DirectoryError:  # It may have done so just now. Any other error repeats.
                self.layout.create(any_owner=any_owner)
            with contextlib.suppress(FileNotFoundError):  # just now
                return try_lock(self.layout.busy(LAUNCHER))
            return None

        with deadline.wait_for(take, lambda: f"another `up` or `down` of {self.layout.root}"):
            other_hosts.check(self.layout)  # That command may have been another host's.
            yield

    def _load_or_design(
        self, spec: ClusterSpec, changes: Mapping[str, Any]
    ) -> tuple[Cluster, socket.socket | None]:
        if self.layout.cluster_file.exists():
            (self.layout.root / RESTORING).unlink(missing_ok=True)
            new_addresses.adopt(self.layout, self._say)
            return self.load(), None
        if (self.layout.root / RESTORING).exists():
            raise ClusterError("a restore was interrupted; repeat it: podling up --restore FILE")
        if self.layout.has_data():
            raise ClusterError(
                f"{self.layout.cluster_file} is missing, but {self.layout.root / 'data'} has a "
                f"cluster's data, which a new cluster cannot use: "
                f"{remedies.for_cluster_file(self.layout)}"
            )
        self._say(f"making a cluster in {self.layout.root}")
        cluster, listener = cluster_spec.design(spec, self._rng, self._network)
        cluster, _ = reconfiguration.plan(cluster, changes, is_new=True)
        cluster_spec.create(self.layout, cluster, spec)
        return cluster, listener

    def _reconfigure(self, cluster: Cluster, changes: Mapping[str, Any]) -> Cluster:
        """Save the changed settings, and stop the processes that must read them again."""
        changed, readers = reconfiguration.plan(cluster, changes)
        if changed != cluster:
            if old := outdated.find(self.layout, cluster):  # It could not read the new file.
                raise ClusterError(
                    f"this machine still runs {old.code}: change its settings after "
                    "`podling upgrade`"
                )
            self.stop(readers)
            if changed.tls_san != cluster.tls_san:  # One with surplus names would count as valid.
                for replica in cluster.replicas:
                    self.layout.certificate(replica.name).unlink(missing_ok=True)
            cluster_file.save(changed, self.layout.cluster_file)
        return changed

    def _start_fork_server(
        self,
        cluster: Cluster,
        listener: socket.socket | None,
        tether: int | None,
        deadline: Deadline,
    ) -> bool:
        """Ensure that a responding fork server runs, and return whether it is a new one.

        A new one holds its lock from the moment it starts.
        """
        deadline.wait_for(
            lambda: self._fork.answers() or self.pid(fork_client.NAME) is None,
            lambda: f"the fork server (pid {self.pid(fork_client.NAME)}) to answer, or to end",
        )
        if self._fork.answers():
            return False
        self._reap_fork_server()
        if listener is None:
            self._stop_orphans(cluster)
            listener = self._find_listener(cluster)
        said_before = process_logs.end_of(self.layout, fork_client.NAME)
        with listener:
            self._fork_server = fork_client.start_fork_server(self.layout, listener, tether)
        log = self.layout.log(fork_client.NAME)
        deadline.wait_for(
            lambda: self._fork.answers() or self.pid(fork_client.NAME) is None,
            lambda: f"the fork server to answer; its log is {log}",
            FORK_POLL_SECONDS,
        )
        if self.pid(fork_client.NAME) is None:
            why = process_logs.reason(self.layout, fork_client.NAME, said_before)
            raise ClusterError(f"the fork server ended at once:\n{why}")
        return True

    def _stop_orphans(self, cluster: Cluster) -> None:
        """Stop the processes that a new fork server could not adopt.

        Without pidfds that is all of them. The processes of nodes that share a machine are always
        among them, because only their fork server knew the order of their sockets.
        """
        if cluster.machine is None:
            self.stop([node.name for node in cluster.nodes if self.pid(node.name)])
        orphans = [] if pidfds.are_supported() else list(filter(self.pid, cluster.process_names))
        if orphans and cluster.in_memory:
            raise ClusterError(
                f"a new fork server needs a restart, in which {in_memory.LOSES_OBJECTS}"
            )
        if orphans:
            self._stop_in_order([name for name in orphans if not name.endswith(SHIM_SUFFIX)])

    def _reap_fork_server(self) -> None:
        """Reap the fork server if this process started it. It has released its lock, so it is
        finished.
        """
        if self._fork_server is not None:
            self._fork_server.kill()
            self._fork_server.wait()
            self._fork_server = None

    def _find_listener(self, cluster: Cluster) -> socket.socket:
        """Bind the API listener again or copy it from a running replica. Both take a moment after a
        kill.
        """

        def find() -> socket.socket | None:
            with contextlib.suppress(addresses.AddressError):
                return self._inherit_listener(cluster) or addresses.listen(cluster)
            return None

        with contextlib.suppress(WaitTimeout):
            return wait_for(find, LISTENER_SECONDS, lambda: "the listener")
        return addresses.listen(cluster)

    def _inherit_listener(self, cluster: Cluster) -> socket.socket | None:
        """Copy the API listener from a replica that is still running after the fork server was
        killed.
        """
        for name in cluster.api_processes:
            holder = process_lock.own_holder(self.layout.lock(name))
            if holder is not None and holder.listener is not None:
                with contextlib.suppress(OSError):
                    return socket.socket(fileno=pidfds.copy_descriptor(holder.pid, holder.listener))
        return None

    def stop(self, names: Sequence[str]) -> None:
        """Stop the named processes with SIGTERM, then with SIGKILL if they are still running."""
        self._processes.stop(names)
