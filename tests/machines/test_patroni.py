"""Drills of an ordinary user's PostgreSQL under Patroni, with both kinds of replication."""

import json
import shlex
import string
import sys
from pathlib import Path

import pytest
import yaml

from podling.node.runtime.official_images import stand_in
from podling.node.runtime.official_images.catalogue import IMAGES
from tests.machines.lan import ROOTLESS, until

pytestmark = [
    pytest.mark.foreign("patroni"),
    pytest.mark.timeout(3600),
    pytest.mark.parametrize("lan", [ROOTLESS], indirect=True),
]

FREEZE_PRIMARY = """
    node=$(podling kubectl get pods -l role=primary -o 'jsonpath={..spec.nodeName}')
    podling chaos pause $node && sleep 35 && podling chaos resume $node
"""
"""It outlasts the leader's lease, so the old primary wakes up beside a new one."""


class Database:
    def __init__(self, machine, *, synchronous):
        self._machine = machine
        programs = Path(stand_in.find_program(IMAGES["postgres"], "postgres", "")).parent
        self._psql = f"{programs}/psql -At -U postgres"
        text = string.Template(Path(__file__).with_name("patroni.yaml").read_text())
        filled = text.safe_substitute(
            POSTGRES=programs, PATRONI=f"{sys.prefix}/patroni", SYNCHRONOUS=synchronous
        )
        # With a spare node, a member can move without sharing the fate of another.
        machine("podling up --nodes 4 --network 10.44.0.0/16")
        machine.apply(*yaml.safe_load_all(filled))
        machine("podling kubectl rollout status statefulset/db --timeout=180s")
        self._query("CREATE TABLE IF NOT EXISTS rows (n int)")

    def _query(self, sql):
        psql = f"timeout 10 {self._psql} -h primary -c '{sql}'"
        return until(self._machine, f"podling kubectl exec db-0 -- {psql}")

    def promotions(self):
        segment = self._query("SELECT pg_walfile_name(pg_current_wal_lsn())")
        return int(segment[:8], 16) - 1

    def drill(self, *options):
        """Return the causes of the findings."""
        psql = f"{self._psql} -h $PRIMARY_SERVICE_HOST -c"
        data = f"--write={psql} 'INSERT INTO rows VALUES ({{n}})'", f"--read={psql} 'TABLE rows'"
        words = shlex.join([*data, *options])
        self._machine.run(f"podling chaos drill --recovery 60s -o json {words} >report", 1800)
        text = (self._machine.home / "report").read_text()
        sys.stdout.write(text)
        report = json.loads(text)
        assert report["values"] and not report["error"]
        assert {each["result"] for each in report["drills"]} <= {"passed", "failed"}
        return {each["cause"] for each in report["findings"]}


def test_asynchronous_replication_loses_rows_in_a_cut(lan):
    database = Database(lan[1], synchronous=False)
    assert database.drill("--only=cut-node") == {"lost-data"}


def test_synchronous_replication_loses_no_row(lan):
    database = Database(lan[1], synchronous=True)
    assert not database.drill("--only=cut-node", "--only=kill-node")
    # Writes fail until the failover, and in the drill of a command that is a finding too.
    causes = database.drill("--only=command", "--command", FREEZE_PRIMARY)
    assert causes.isdisjoint({"lost-data", "stuck"})
    assert database.promotions() >= 3
