"""Encryption keys and the API's address filter on several machines."""

import pytest

from tests.machines.lan import Lan

pytestmark = pytest.mark.release

READ = "podling kubectl get secret s -o jsonpath={.data.a} --server"


def test_a_rotation_reaches_every_replica_or_waits_for_it(lan: Lan) -> None:
    machines = first, second, third = lan.cluster("replica", "replica")
    first("podling kubectl create secret generic s --from-literal=a=b")
    before = first.layout.encryption.read_text()
    third("podling down")
    assert "vm3" in second.refuses("podling encryption rotate --timeout 2")
    assert {each.layout.encryption.read_text() for each in machines} == {before}

    third("podling up")
    for _ in range(2):
        second("podling encryption rotate")

    (after,) = {each.layout.encryption.read_text() for each in machines}
    assert before.split()[-1] not in after
    for each in machines:
        assert first(f"{READ} https://{each.address}:6443") == "Yg=="


def test_only_allowed_addresses_and_the_clusters_machines_reach_the_api(lan: Lan) -> None:
    options = f"--allow-from {lan[3].address}/32 --anonymous-auth=false"
    first, node = lan.cluster("node", options=options)
    assert "node-vm2" in first("podling kubectl get nodes")
    node.wait_until_well()
    handshake = (
        f"python -c 'import ssl; print(ssl.get_server_certificate((\"{first.address}\", 6443)))'"
    )
    assert "BEGIN CERTIFICATE" in lan[3](handshake)
    assert lan[4].run(handshake).returncode
