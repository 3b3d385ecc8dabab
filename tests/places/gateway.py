"""The host to which a lived-in machine's default route leads. Nothing lies beyond it."""

import contextlib
import subprocess
from collections.abc import Iterator
from subprocess import PIPE

from tests.places.servers import Servers

ADDRESS = "192.168.78.1"
MACHINE_ADDRESS = "192.168.78.2"
PORTS = (80, 5432)


@contextlib.contextmanager
def connected_to(pid: int) -> Iterator[None]:
    """Give the network namespace of that process the interface `eth0`, and the host behind it."""
    # It is the machine's name server too, and must refuse every query at once.
    on_gateway = f"""
        echo 0 >/proc/sys/net/ipv4/icmp_ratemask
        ip link add lan type veth peer name eth0 netns {pid}
        ip address add {ADDRESS}/24 dev lan
        ip link set lan up
        echo started; exec cat"""
    on_machine = f"""
        ip address add {MACHINE_ADDRESS}/24 dev eth0
        ip link set eth0 up
        ip route add default via {ADDRESS}"""
    start = ["unshare", "--net", "sh", "-ec", on_gateway]
    with subprocess.Popen(start, stdin=PIPE, stdout=PIPE) as host:
        assert host.stdout.readline(), "the gateway could not start"
        subprocess.check_call(["nsenter", f"--target={pid}", "--net", "sh", "-ec", on_machine])
        with Servers("gateway", PORTS).beside(host.pid):
            yield
