"""Machines that really run the previous release, or an older one, meet this version."""

import sys
import sysconfig

import pytest

from podling.version import PREVIOUS_RELEASE
from tests import release_sources
from tests.machines.database import HAS_PROGRAMS, PSQL, start_database
from tests.machines.lan import Machine, until

pytestmark = [pytest.mark.release, pytest.mark.timeout(600)]

TOO_OLD = "0.2.2754"
CONTAINER = "podling kubectl get pod stays -o jsonpath={..containerID}"


def install(machine: Machine, version: str) -> None:
    """Make the machine's commands, and so its processes, those of a release."""
    (machine.home / "old").mkdir()
    release_sources.unpack(version, machine.home / "old")
    # The processes run in isolated mode, so they need an environment and not just a path.
    machine(f"{sys.executable} -m venv --without-pip venv")
    (packages,) = machine.home.glob("venv/lib/*/site-packages")
    (packages / "old.pth").write_text(f"/mnt/old\n{sysconfig.get_path('purelib')}\n")
    program = machine.home / "venv/bin/podling"
    program.write_text('#!/bin/sh\nexec /mnt/venv/bin/python -m podling "$@"\n')
    program.chmod(0o755)
    machine.profile = "cd; PATH=/mnt/venv/bin:$PATH"


def cluster_of(lan, version: str, *roles: str) -> list[Machine]:
    """Start a cluster with a pod, and then install this version on all its machines."""
    for number in range(len(roles) + 1):
        install(lan[number + 1], version)
    machines = lan.cluster(*roles)
    lan[1]("podling kubectl run stays --image=python --command -- sleep 1000")
    lan[1]("podling kubectl wait --for=condition=Ready pod/stays --timeout=90s")
    for machine in machines:
        machine.profile = "cd"
    return machines


def test_the_previous_release_is_upgraded_live(lan):
    machines = cluster_of(lan, PREVIOUS_RELEASE, "both", "both")
    before = lan[1](CONTAINER)
    for machine in machines:
        until(machine, "podling upgrade")  # It refuses until the last replica serves again.
    lan[1].wait_until_well()
    assert lan[1](CONTAINER) == before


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
def test_a_backup_names_a_machine_of_the_previous_release_and_works_with_its_shim(lan):
    first, second = cluster_of(lan, PREVIOUS_RELEASE, "node")
    until(first, "podling upgrade")
    start_database(first, first)
    said = first.refuses("podling backup saved")
    assert "data-db-0 was not saved: machine vm2: its release of Podling cannot" in said
    until(second, "podling upgrade")
    assert "saved" in until(first, "podling backup saved")


@pytest.mark.skipif(not HAS_PROGRAMS, reason="this needs restic and postgresql")
def test_a_volume_of_the_previous_release_gets_a_copy_and_can_move(lan):
    first, second = cluster_of(lan, PREVIOUS_RELEASE, "node")
    first.profile = "cd; PATH=/mnt/venv/bin:$PATH"
    start_database(first, first)
    first.profile = "cd"
    until(first, "podling upgrade")
    until(first, "podling status", "cannot copy volumes, so upgrade it")
    until(second, "podling upgrade")
    until(first, "podling status", "the data survives")

    first("podling kubectl uncordon node-vm1 && podling volume move default/data-db-0 vm1")

    until(first, f"{PSQL} 'select count(*) from orders'", "1000")


def test_a_project_of_the_previous_release_takes_an_edit_and_goes_back(lan):
    page = f"curl -sf -H Host:shop.localhost http://{lan[2].address}/"
    for number in (1, 2):
        install(lan[number], PREVIOUS_RELEASE)
    machines = lan.cluster("node")
    lan[1](
        """mkdir shop; echo old >shop/index.html
        echo 'web: python3 -m http.server $PORT' >shop/Procfile
        podling deploy shop --scale web=2"""
    )
    for machine in machines:
        machine.profile = "cd"
    assert "podling upgrade" in lan[1].refuses("podling deploy shop")
    for machine in machines:
        until(machine, "podling upgrade")
    lan[1].wait_until_well()
    until(lan[1], page, "old")

    lan[1]("echo new >shop/index.html; podling deploy shop")
    until(lan[1], page, "new")
    lan[1]("podling project rollback shop")
    until(lan[1], page, "old")
