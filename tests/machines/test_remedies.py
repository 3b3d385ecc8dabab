"""The advice for damaged files, followed word for word on several machines."""

import re
import shutil

import pytest

from tests.e2e.damage import damage_log
from tests.machines.lan import Lan, join_line, until

pytestmark = pytest.mark.release


def advised_commands(machine) -> list[str]:
    """Damage the machine's log, and return the commands that `podling up` then names."""
    machine("podling down")
    damage_log(machine.layout.data(f"replica-{machine.name}"))
    done = machine.run("podling up")
    assert done.returncode, done.stdout
    return re.findall("`(podling [^`]*)`", done.stdout.partition("Nothing was changed")[2])


def test_a_write_survives_although_one_replica_lacks_it_and_another_is_damaged(lan: Lan) -> None:
    damaged, intact, late = lan.cluster("both", "both")
    late("podling down")
    until(intact, "podling kubectl create configmap acknowledged")
    remove, token, purge, *_ = advised_commands(damaged)

    late("podling up")
    until(intact, remove)
    damaged(f"{purge} && {join_line(intact(token))}")

    damaged("podling kubectl get configmap acknowledged")
    damaged.wait_until_well()


def test_of_two_replicas_the_intact_one_has_every_write(lan: Lan) -> None:
    damaged, intact = lan.cluster("both")
    damaged("podling kubectl create configmap acknowledged")
    rebuild, *_ = advised_commands(damaged)

    restored = intact(rebuild.replace("ADDRESS", intact.address))
    damaged(f"podling down --purge --keep-volumes && {join_line(restored)}")

    damaged("podling kubectl get configmap acknowledged")


def test_damaged_keys_are_copied_from_another_replica(lan: Lan) -> None:
    intact, damaged = lan.cluster("replica")
    for names in (["sa.key"], ["ca.key", "ca.crt"]):
        damaged(f"podling down && : >.podling/pki/{names[0]}")
        advice = damaged.refuses("podling up")
        assert re.search("copy (it|both) from another machine with a replica", advice)
        assert "remove" not in advice and "purge" not in advice
        for name in names:
            shutil.copyfile(intact.layout.pki / name, damaged.layout.pki / name)
        damaged("podling up")

    token = until(intact, f"podling kubectl -s https://{intact.address}:6443 create token default")
    trust = "--kubeconfig /dev/null --certificate-authority .podling/pki/ca.crt"
    server = f"-s https://{damaged.address}:6443"
    assert "default" in intact(
        f"podling kubectl {trust} {server} --token {token.strip()} auth whoami"
    )
