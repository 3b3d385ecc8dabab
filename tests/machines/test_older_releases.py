"""Machines that really run the previous release, or an older one, meet this version."""

import pytest

from podling.version import PREVIOUS_RELEASE
from tests.machines.database import HAS_PROGRAMS, PSQL, start_database
from tests.machines.installations import install
from tests.machines.lan import Machine, until

pytestmark = [pytest.mark.release, pytest.mark.timeout(600)]

TOO_OLD = "0.2.3136"
CONTAINER = "podling kubectl get pod stays -o jsonpath={..containerID}"


def cluster_of(lan, version: str, *roles: str) -> list[Machine]:
    """Start a cluster with a pod, and then give all its machines this version's commands."""
    for number in range(len(roles) + 1):
        install(lan[number + 1], version)
    machines = lan.cluster(*roles)
    lan[1]("podling kubectl run stays --image=python --command -- sleep 1000")
    lan[1]("podling kubectl wait --for=condition=Ready pod/stays --timeout=90s")
    for machine in machines:
        machine.profile = "cd"  # This leaves the old files in place for the running processes.
    return machines


def test_machines_of_an_older_release_must_all_stop_first(lan):
    first, second = cluster_of(lan, TOO_OLD, "node")
    before = first(CONTAINER)
    for command in ("up", "upgrade", "upgrade --force"):
        assert "`podling down` on every machine" in first.refuses(f"podling {command}")
    assert first(CONTAINER) == before

    first("podling down")
    assert f"vm2 runs Podling {TOO_OLD}" in first.refuses("podling up")
    second("podling down")
    first("podling up")
    second("podling up")
    first.wait_until_well()
    assert first(CONTAINER)


@pytest.mark.skipif(not HAS_PROGRAMS, reason="this needs restic and postgresql")
def test_a_volume_is_saved_and_moves_while_a_machine_runs_the_previous_release(lan):
    first, second = cluster_of(lan, PREVIOUS_RELEASE, "node")
    until(first, "podling upgrade")
    start_database(first, first)
    assert "saved" in until(first, "podling backup saved")
    until(first, "podling status", "the data survives")

    first("podling kubectl uncordon node-vm1 && podling volume move default/data-db-0 vm1")

    until(first, f"{PSQL} 'select count(*) from orders'", "1000")
    until(second, "podling upgrade")
    until(first, "podling status", "the data survives")
