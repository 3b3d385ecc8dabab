"""Machines that really run the previous release, or an older one, meet this version."""

import sys
import sysconfig

import pytest

from podling.version import PREVIOUS_RELEASE
from tests import release_sources
from tests.machines.database import HAS_PROGRAMS, PSQL, start_database
from tests.machines.lan import Machine, until

pytestmark = [pytest.mark.release, pytest.mark.timeout(600)]

TOO_OLD = "0.2.3136"
CONTAINER = "podling kubectl get pod stays -o jsonpath={..containerID}"
CONTAINERS = "podling kubectl get pods -A -o jsonpath={..containerID}"
LOAD = """
: >failed; n=0
until test -e stop; do
    n=$((n + 1))
    {insert} "insert into orders values (-$n)" 2>>failed && echo $n >>acknowledged
    {page} -S >/dev/null 2>>failed
done"""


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


@pytest.mark.timeout(900)
@pytest.mark.skipif(not HAS_PROGRAMS, reason="this needs restic and postgresql")
def test_a_site_and_its_database_serve_through_the_upgrade_and_then_take_an_edit(lan):
    page = f"curl -sf -m 60 -H Host:shop.localhost http://{lan[2].address}/"
    for number in (1, 2, 3):
        install(lan[number], PREVIOUS_RELEASE)
    machines = first, *_ = lan.cluster("both", "both")
    start_database(first, first)
    first(
        """podling kubectl uncordon node-vm1
        podling kubectl create service clusterip db --tcp 5432
        mkdir shop; echo old >shop/index.html
        echo 'web: python3 -m http.server $PORT' >shop/Procfile
        podling deploy shop --scale web=2"""
    )
    database = first("podling kubectl get service db -o jsonpath={.spec.clusterIP}")
    insert = f"PGPASSWORD=swordfish psql -h {database} -U postgres -qc"
    until(first, f"{page} && {insert} ''")
    containers = first(CONTAINERS)
    for machine in machines:
        machine.profile = "cd"

    with first.started(LOAD.format(page=page, insert=insert)) as load:
        until(first, "test -s acknowledged")
        for machine in machines:
            until(machine, "podling upgrade")
        first.wait_until_well()
        until(first, "podling status", "the data survives")
        first("touch stop")
        load.wait(120)

    assert first("cat failed") == ""
    stored = first(f"{PSQL} 'select -generate_series from orders where generate_series < 0'")
    assert stored.split() == first("cat acknowledged").split()
    assert first(CONTAINERS) == containers
    first("echo new >shop/index.html; podling deploy shop")
    until(first, page, "new")
    first("podling project rollback shop")
    until(first, page, "old")
