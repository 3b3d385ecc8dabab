"""A probe reaches a loopback pod's server on localhost, which Kubernetes would not."""

import pytest

from podling.node.kubelet.probes.prober import Prober, Target
from podling.node.listen_records import ListenRecords
from tests.node.runtime.launched import ShimProcess, Watcher, spec
from tests.ports import free_ports
from tests.waiting import until

POD = "127.1.70.9"
SERVER = "import signal, socket; server = socket.create_server({}); signal.pause()"


@pytest.mark.release
async def test_only_the_present_server_counts(shim: ShimProcess, watcher: Watcher) -> None:
    prober = Prober(None, ListenRecords(shim.state_dir))
    [port] = free_ports(1)
    probe = {"tcpSocket": {"port": port}}
    target = Target("id", {}, POD)

    async def success():
        answer = await prober.ask(probe, target, 15)
        return answer.success and await prober.if_own(answer, probe, target)

    for name, host in (("private", "127.0.0.1"), ("open", "")):
        command = spec("python3", "-c", SERVER.format((host, port)), address=POD)
        await watcher.client.start_process(name, command)
        assert bool((await until(success, pause=0.05)).unportable) is (name == "private")
        await watcher.client.stop_process(name, 9, 0)
