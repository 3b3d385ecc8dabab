"""What cannot work is refused in one line, and leaves the cluster as it was."""

import http.client
import ssl
from collections.abc import Iterator
from contextlib import closing
from functools import partial
from pathlib import Path

import msgspec
import pytest

from podling import __version__
from podling.aiokit.timing.clock import system_wall_clock
from podling.cluster.clients.api_client import ApiProbe, ProbeError
from podling.cluster.identity import certificates, credentials, tls
from podling.cluster.machines import roster
from podling.cluster.machines.machine_messages import JoinRequest
from podling.cluster.machines.roster import MachineError
from podling.cluster.network.addresses import AGENT_PORT, API_PORT
from podling.cluster.waiting import Deadline
from podling.controlplane.store.machine import commands
from podling.operate.machines import joining
from podling.operate.machines.tokens import Token
from tests.machines.lan import Lan, Machine, join_line
from tests.machines.removal import wait_until_locked_out
from tests.waiting import eventually

release = pytest.mark.release


@pytest.fixture(scope="module")
def two(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lan]:
    """vm1 with a replica, and vm2 as a node."""
    with closing(Lan(tmp_path_factory.mktemp("two"))) as lan:
        lan.cluster("node", options="--network 10.44.0.0/16")
        yield lan


@pytest.fixture(scope="module")
def token(two: Lan) -> str:
    return two[1]("podling token create").split()[-1]


@pytest.fixture
def newcomer(two: Lan) -> Iterator[Machine]:
    yield two[3]
    two[3].power_off()
    two[3].boot()
    assert [each.name for each in roster.load(two[1].layout).machines] == ["vm1", "vm2"]
    assert not two[3].layout.cluster_file.exists()


JOIN = "podling join 192.168.77.1 --token {id}.{secret}.{pin}"
NAT = (
    "ip address add 192.168.77.9 dev eth0; iptables -t nat -A POSTROUTING -j SNAT --to 192.168.77.9"
)


@pytest.mark.release
@pytest.mark.parametrize(
    ("line", "error"),
    [
        (JOIN.replace("{secret}", "x" * 16), "the token is wrong"),
        (JOIN.replace("{pin}", "0" * 32), "not for the cluster at 192.168.77.1"),
        (JOIN.replace("192.168.77.1", "192.0.2.1"), "cannot reach 192.0.2.1"),
        (JOIN.replace("77.1", "77.2"), "is only a node, and was not sent the token"),
        (f"{JOIN} --name vm2", "is called vm2, too"),
        (f"{JOIN} --advertise 192.168.77.1", "not an address of this machine"),
        (f"iptables -A INPUT -p tcp --dport 2380 -j REJECT; {JOIN}", "port 2380 of this machine"),
        (f"iptables -A OUTPUT -p tcp --dport 10250 -j REJECT; {JOIN}", "port 10250 of vm1"),
        (f"iptables -A INPUT -s 192.168.77.2 -j REJECT; {JOIN}", "vm2 cannot connect"),
        (f"ip route add 10.44.7.0/24 dev eth0; {JOIN}", "network 10.44.0.0/16"),
        pytest.param(
            f"iptables -A INPUT -p udp --dport 8472 -j DROP; {JOIN}",
            "UDP port 8472, which",
            marks=release,
        ),
        pytest.param(
            f"iptables -A OUTPUT -p udp --dport 8472 -j DROP; {JOIN}",
            "UDP port 8472, which",
            marks=release,
        ),
        (f"{NAT}; {JOIN}", "without NAT"),
        (
            f"mkdir -p other/data/replica-1 other/logs other/pki other/run; {JOIN} --dir other",
            "use another --dir",
        ),
        pytest.param(JOIN.replace("77.1", "77.99"), "TCP port 6445 is open", marks=release),
        pytest.param(
            f"iptables -A INPUT -m length --length 1451:65535 -j DROP; {JOIN}", "MTU", marks=release
        ),
        ("podling up --advertise 127.0.0.1", "other machines cannot reach"),
        ("podling up --advertise 192.168.77.3 --replicas 3", "one replica"),
    ],
)
def test_what_cannot_work_is_refused(newcomer: Machine, token: str, line: str, error: str) -> None:
    parts = dict(zip(("id", "secret", "pin"), token.split("."), strict=True))
    assert error in newcomer.refuses(line.format(**parts))


@pytest.mark.release
@pytest.mark.parametrize(("offset", "word"), [(3600, "ahead of"), (-3600, "behind")])
def test_a_clock_that_is_off_is_refused(
    newcomer: Machine, token: str, offset: int, word: str
) -> None:
    spec = joining.JoinSpec("192.168.77.1", Token.parse(token), "vm3", "both")
    newcomer.layout.create()
    with pytest.raises(MachineError, match=word):
        newcomer.call(
            joining.join,
            newcomer.layout,
            spec,
            lambda: system_wall_clock() + offset,
            Deadline(60),
            print,
        )


@pytest.mark.ci_root
def test_a_revoked_token_is_refused(two: Lan, newcomer: Machine) -> None:
    join = join_line(two[1]("podling token create"))
    two[1](f"podling token revoke {join.split()[-1]}")
    assert "revoked" in newcomer.refuses(join)


@pytest.mark.release
def test_an_overlapping_pod_range_is_refused(two: Lan, newcomer: Machine, token: str) -> None:
    stale = {"metadata": {"name": "node-stale"}, "spec": {"podCIDR": "10.44.66.0/25"}}
    two[1].apply({"apiVersion": "v1", "kind": "Node", **stale})
    join = f"podling join 192.168.77.1 --token {token} --name stale"
    assert "overlaps that of node-vm2" in newcomer.refuses(join)
    two[1]("podling kubectl delete node node-stale")


@pytest.mark.ci_root
def test_a_machine_joins_once(two: Lan, token: str) -> None:
    join = f"podling join 192.168.77.1 --token {token}"
    assert "start it with: podling up" in two[2].refuses(join)
    assert "is in use" in two[2].refuses(f"{join} --dir again")


@pytest.mark.release
def test_status_names_the_cluster_version_and_a_port_that_was_closed_later(two: Lan) -> None:
    rule, status = "INPUT -p tcp --dport 10250 -j REJECT", partial(two[2], "podling status")
    two[2].root(f"iptables -A {rule}")
    expected = "vm1 cannot reach TCP port 10250 of vm2", f"cluster version is {commands.VERSION}"
    eventually(lambda: all(map(status().count, expected)), 60, status)
    two[2].root(f"iptables -D {rule}")


@pytest.mark.release
def test_commands_for_images_name_their_machine(two: Lan) -> None:
    assert "on vm2 only" in two[2]("podling image map web:1 -- sleep 1")
    listed = two[1]("podling image list")
    assert "on vm1 only" in listed and "web:1" not in listed


@pytest.mark.ci_root
def test_a_node_has_no_power_over_the_cluster(two: Lan) -> None:
    assert not two[2].layout.key("ca").exists()
    assert "Forbidden" in two[2].run("podling kubectl get secrets -A").stdout
    assert "only a node" in two[2].refuses("podling token create")
    node = ApiProbe.of(two[2].layout)
    stranger = ApiProbe(ssl.create_default_context(cafile=two[2].layout.certificate("ca")))
    for probe, method, path in [
        (node, "DELETE", "/v1/machines/vm1"),
        (node, "DELETE", "/v1/volumes"),
        (stranger, "GET", "/v1/report"),
        (stranger, "POST", "/v1/certificates"),
    ]:
        with pytest.raises(ProbeError, match="403"):
            two[2].call(probe.send, method, two[1].address, AGENT_PORT, path, b"{}", 30)


@pytest.mark.ci_root
def test_a_token_does_not_give_the_identity_of_another_machine(
    two: Lan, token: str, tmp_path: Path
) -> None:
    victim, csr = (
        roster.load(two[1].layout).named("vm2"),
        certificates.signing_request(tmp_path / "key"),
    )
    requests = dict.fromkeys(credentials.machine_identities(victim), csr)
    body = msgspec.json.encode(JoinRequest(token, victim, __version__, requests))
    with pytest.raises(ProbeError, match="not signed with the key of vm2"):
        two[2].call(
            ApiProbe.of(two[2].layout).send,
            "POST",
            two[1].address,
            AGENT_PORT,
            "/v1/join",
            body,
            30,
        )


@pytest.mark.release
def test_a_machine_that_is_removed_loses_access_and_stops(two: Lan, newcomer: Machine) -> None:
    join = join_line(two[1]("podling token create --nodes-only --uses 2"))
    newcomer(f"ip address add 192.168.77.33/24 dev eth0; {join} --advertise 192.168.77.33")
    node = tls.client_context(newcomer.layout, "node-vm3")
    with closing(
        http.client.HTTPSConnection(two[1].address, API_PORT, timeout=90, context=node)
    ) as connection:
        newcomer.call(connection.request, "GET", "/api/v1/services?watch=1")
        watch = connection.getresponse()
        assert watch.status == 200

        two[1]("podling machine remove vm3")

        with pytest.raises((http.client.IncompleteRead, ConnectionError)):
            watch.read()
    wait_until_locked_out(newcomer, two[1])

    processes = "cat /proc/[0-9]*/cmdline"
    eventually(lambda: ".podling" not in newcomer.run(processes).stdout, 90, lambda: "vm3 to stop")
    assert "was removed" in newcomer.refuses("podling up")
    assert "node-vm3" not in two[1]("podling kubectl get nodes")
    newcomer("rm -r .podling/cluster.yaml .podling/data")  # it keeps its key
    assert "key was revoked" in newcomer.refuses(join)
    assert "used up" in newcomer.refuses(f"{join} --dir with-a-new-key")
