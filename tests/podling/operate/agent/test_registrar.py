"""Who is admitted to a cluster, what each machine is given, and what a removal takes away."""

import contextlib
from dataclasses import asdict, replace

import pytest
from cryptography import x509

from podling import __version__
from podling.aiokit.system.ids import random_uuid
from podling.aiokit.timing.clock import system_wall_clock
from podling.cluster.identity import certificates, credentials, secret_keys
from podling.cluster.machines import roster
from podling.cluster.machines.machine_messages import JoinRequest, Report
from podling.cluster.machines.roster import Machine, MachineError, Roster
from podling.cluster.state import cluster_file
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.objects import meta
from podling.node.network.firewall import VXLAN_PORT
from podling.operate.agent.registrar import Registrar
from podling.operate.agent.replica_monitor import ReplicaMonitor
from podling.operate.machines.tokens import Grant, Token
from podling.tools.simulate.api_server import report_death
from tests import manifests
from tests.lean_api import LeanApiServer
from tests.podling.cluster.served import machines, node, roster_config_map
from tests.waiting import until

TOKEN = Token("abcdef", "0123456789abcdef", "0" * 32)
ADDRESS = "192.0.2.4"
"""Nothing connects to it: the monitor sends no probes, and there is no store."""


@pytest.fixture
async def api():
    async with LeanApiServer(system_wall_clock, random_uuid) as server:
        yield server


@pytest.fixture
def client(api):
    return Client(api, user_agent="test")


@pytest.fixture
async def monitor(served):
    served.join()
    monitor = ReplicaMonitor(served.layout, "uid-a", None, report_death, has_stores=False)
    await monitor.stop()
    return monitor


@pytest.fixture
def registrar(served, client, monitor):
    parts = served.layout, served.cluster, client, monitor
    return Registrar(*parts, None, system_wall_clock, report_death)


@pytest.fixture
async def invited(client, monitor):
    await client.create(kinds.CONFIG_MAP, roster_config_map(monitor.roster))
    grant = Grant(TOKEN.id, TOKEN.digest, system_wall_clock() + 3600, 2)
    await client.create(kinds.SECRET, grant.to_secret())


def request(folder, name="d", address=ADDRESS, role="node"):
    signing_request = certificates.signing_request(folder / f"{name}.key")
    machine = Machine(name, address, certificates.key_id(signing_request), role)
    requests = dict.fromkeys(credentials.machine_identities(machine), signing_request)
    return JoinRequest(str(TOKEN), machine, __version__, requests)


async def stored_roster(client):
    return Roster.of(await client.get(kinds.CONFIG_MAP, roster.CONFIG_MAP, roster.NAMESPACE))


@pytest.mark.parametrize("role", ["node", "both"])
async def test_a_machine_gets_revocable_certificates_and_only_a_replica_the_keys(
    served, client, registrar, invited, tmp_path, role
):
    joining = request(tmp_path, role=role)
    offer = await registrar.join(joining, ADDRESS)
    assert offer.roster.machines == (*machines(), joining.machine)
    assert offer.roster == await stored_roster(client) == roster.load(served.layout)
    assert cluster_file.parse(offer.cluster, "") == served.cluster
    more = {"admin.crt"} if role == "node" else {"ca.key", "sa.key"}
    assert set(offer.files) == {"machine.crt", "node-d.crt", *more}
    for name in (each for each in offer.files if each.endswith(".crt")):
        subject = x509.load_pem_x509_certificate(offer.files[name].encode()).subject
        groups = {each.value for each in subject}
        assert credentials.MACHINE_UID + joining.machine.uid in groups, name
        assert credentials.MASTERS not in groups, name


async def test_a_token_admits_its_number_of_machines_and_each_may_repeat_its_join(
    registrar, invited, tmp_path
):
    first = request(tmp_path)
    for joining in (first, request(tmp_path, "e", "192.0.2.5"), first):
        await registrar.join(joining, joining.machine.address)
    with pytest.raises(MachineError, match="the token is used up"):
        await registrar.join(request(tmp_path, "f", "192.0.2.6"), "192.0.2.6")
    with pytest.raises(MachineError, match="d has joined before"):
        await registrar.join(request(tmp_path, role="both"), ADDRESS)


async def test_a_refused_machine_changes_nothing(served, client, registrar, invited, tmp_path):
    good = request(tmp_path)
    secret_keys.save(served.layout, secret_keys.first_file())
    await client.create(kinds.NODE, node("node-far", podCIDRs=["10.9.0.0/24"]))
    refusals = [
        ("the token is wrong", replace(good, token=str(replace(TOKEN, id="uvwxyz")))),
        ("the token is wrong", replace(good, token=str(replace(TOKEN, secret="x" * 16)))),
        ("cannot name a machine", request(tmp_path, "d-shim")),
        ("is called b, too", request(tmp_path, "b")),
        ("its pod range 10.9.0.0/24 is not in", request(tmp_path, "far")),
        ("and this one has 99.0.0", replace(good, version="99.0.0")),
        ("and this one has 0.2.2754", replace(good, version="0.2.2754")),
        ("sees this machine as 192.0.2.4, not", request(tmp_path, address="192.0.2.5")),
        ("bad certificate signing request", replace(good, signing_requests={})),
        ("not signed with the key", replace(good, machine=replace(good.machine, uid="other"))),
    ]
    for reason, joining in refusals:
        with pytest.raises(MachineError, match=reason):
            await registrar.join(joining, ADDRESS)
    assert (await stored_roster(client)).machines == machines()
    (secret,) = (await client.list(kinds.SECRET)).items
    assert not Grant.of(secret).used_by
    assert await registrar.join(good, ADDRESS)


async def test_a_removed_machine_loses_its_objects_and_cannot_use_its_key_or_token_again(
    api, client, registrar, invited, tmp_path
):
    joining = request(tmp_path, role="both")
    await registrar.join(joining, ADDRESS)
    for name in "ad":
        await api.store(kinds.NODE, node(f"node-{name}"))
        mirror = {"namespace": "kube-system", "nodeName": f"replica-{name}", "phase": "Failed"}
        await api.store(kinds.POD, manifests.pod(name, **mirror))
    await registrar.remove("d")
    assert await stored_roster(client) == Roster(7, machines(), revoked=(joining.machine.uid,))
    for kind, kept in (kinds.NODE, "node-a"), (kinds.POD, "a"):
        assert list(map(meta.name, (await client.list(kind)).items)) == [kept]
    with pytest.raises(MachineError, match="key was revoked"):
        await registrar.join(joining, ADDRESS)
    with pytest.raises(MachineError, match="the token is used up"):
        await registrar.join(request(tmp_path, "e"), ADDRESS)


async def test_every_running_member_tries_the_ports_of_a_joining_machine(
    served, monitor, registrar, invited, tmp_path
):
    a, b, _ = map(served.agent, machines())
    for agent, unbound in (a, ()), (b, (6443,)):
        report = asdict(Report(__version__, unbound_ports=unbound))
        agent.answers |= {"GET /v1/report": (200, report), "POST /v1/dial": (200, [])}
    joining = request(tmp_path)
    offer = await registrar.preflight(joining, ADDRESS)
    assert (offer.running, offer.roster.machines, offer.files) == (("a",), machines(), {})
    roster_of_one = Roster(7, machines()).revoking("uid-a", "uid-c")
    monitor.update(roster_of_one, "1000")
    for closed, reason in ([VXLAN_PORT], "UDP port .* and b "), ([1, 2], "b cannot .* port 1, 2 "):
        b.answers["POST /v1/dial"] = 200, closed
        with pytest.raises(MachineError, match=reason):
            await registrar.preflight(joining, ADDRESS)
    b.answers["GET /v1/report"] = 200, {"version": "99.0.0"}
    with pytest.raises(MachineError, match=r"a machine with Podling 99\.0\.0"):
        await registrar.preflight(joining, ADDRESS)


@contextlib.asynccontextmanager
async def started(registrar):
    await registrar.start()
    try:
        yield
    finally:
        await registrar.stop()


async def becomes_stored(client, expected):
    async def is_stored():
        found = (await client.list(kinds.CONFIG_MAP, roster.NAMESPACE)).items
        return roster_config_map(expected)["data"] in [each.get("data") for each in found]

    await until(is_stored, f"the roster is {expected}")


async def test_a_new_cluster_gets_the_roster_and_machines_may_read_no_other_config_map(
    client, registrar
):
    async with started(registrar):
        await becomes_stored(client, Roster(7, machines()))
    binding = await client.get(kinds.CLUSTER_ROLE_BINDING, credentials.MACHINES)
    assert [(each["kind"], each["name"]) for each in binding["subjects"]] == [
        ("Group", credentials.MACHINES)
    ]
    role = await client.get(kinds.CLUSTER_ROLE, binding["roleRef"]["name"])
    rights = {
        (*rule["apiGroups"], *rule["resources"], *rule.get("resourceNames", ())): rule["verbs"]
        for rule in role["rules"]
    }
    assert rights == {
        ("", "nodes"): ["get", "list", "watch"],
        ("", "configmaps", roster.CONFIG_MAP): ["get"],
    }


async def test_a_restored_cluster_revokes_the_machines_of_its_backup(api, client, registrar):
    former = Machine("a", "192.0.2.1", "former-a"), Machine("z", "192.0.2.2", "former-z")
    stored = Roster(6, former, revoked=("earlier",), backup_makers=("former-a",))
    await client.create(kinds.CONFIG_MAP, roster_config_map(stored))
    for name in ("node-a", "node-z"):
        await api.store(kinds.NODE, node(name))
    async with started(registrar):
        revoked = "earlier", "former-a", "former-z"
        await becomes_stored(client, Roster(7, machines(), revoked, ("former-a",)))
    assert list(map(meta.name, (await client.list(kinds.NODE)).items)) == ["node-a"]


async def test_an_old_copy_of_the_roster_is_repaired(client, monitor, registrar):
    old = Roster(7, machines()[:2])
    stored = await client.create(kinds.CONFIG_MAP, roster_config_map(old))
    monitor.update(old, meta.resource_version(stored))
    async with started(registrar):
        await becomes_stored(client, Roster(7, machines()))


async def test_a_backup_schedule_is_noted_in_the_roster(
    served, client, monitor, registrar, invited
):
    served.layout.backup_schedule.touch()
    monitor.serving.add(machines()[0])
    async with started(registrar):
        await becomes_stored(client, Roster(7, machines(), backup_makers=("uid-a",)))
