"""An ordinary user's PostgreSQL under Patroni keeps every acknowledged row through node faults."""

import random
import string
import sys
from functools import partial
from pathlib import Path

import pytest
import yaml

from podling.cluster.waiting import Deadline
from podling.node.runtime.official_images import stand_in
from podling.node.runtime.official_images.catalogue import IMAGES
from tests.machines.lan import ROOTLESS, until

pytestmark = [pytest.mark.foreign("patroni"), pytest.mark.timeout(3600)]

NODES = "node-1", "node-2", "node-3"
FAULTS = 20
STATE = (
    "podling kubectl get pods -o wide -L role; podling kubectl logs -l app=db --prefix --tail 15"
)


class Database:
    def __init__(self, machine):
        self._machine = machine
        self._programs = Path(stand_in.find_program(IMAGES["postgres"], "postgres", "")).parent
        text = string.Template(Path(__file__).with_name("patroni.yaml").read_text())
        filled = text.safe_substitute(POSTGRES=self._programs, PATRONI=f"{sys.prefix}/patroni")
        machine.apply(*yaml.safe_load_all(filled))
        self.wait_for(self.is_whole)
        self.query("CREATE TABLE IF NOT EXISTS rows (id text)")

    def query(self, sql):
        psql = f'timeout 10 {self._programs}/psql -Ath primary -U postgres -c "{sql}"'
        return until(self._machine, f"podling kubectl exec daemonset/writer -- {psql}").split()

    def wait_for(self, condition):
        Deadline(300).wait_for(condition, lambda: self._machine.run(STATE).stdout, interval=2)

    def _pods(self, selector, path):
        return self._machine(f"podling kubectl get pods -l {selector} -o 'jsonpath={path}'").split()

    def is_whole(self):
        """Whether all three members run, and one of them could take over at once."""
        if self._pods("app=db", '{..conditions[?(@.type=="Ready")].status}') != ["True"] * 3:
            return False
        standbys = "SELECT sync_state FROM pg_stat_replication WHERE state = 'streaming'"
        return sorted(self.query(standbys)) == ["async", "sync"]

    def nodes_of(self, selector):
        return self._pods(selector, "{..spec.nodeName}")

    def acknowledged(self):
        files = (self._machine.home / "acknowledged").iterdir()
        return {row for file in files for row in file.read_text().split()}

    def has_acknowledged(self, rows):
        return len(self.acknowledged()) >= rows


@pytest.mark.parametrize("lan", [ROOTLESS], indirect=True)
def test_no_acknowledged_row_is_lost(lan):
    machine = lan[1]
    machine("podling up --network 10.44.0.0/16")
    database = Database(machine)
    rng = random.Random(1)
    for _ in range(FAULTS):
        node = rng.choice([*NODES, *database.nodes_of("role=primary") * 3])
        fault = f"{rng.choice(['kill', 'pause', 'cut'])} {node} --for {rng.choice([3, 15, 35, 35])}"
        machine(f"podling chaos {fault}")
        database.wait_for(lambda: "node-" not in machine("podling chaos list"))
        machine("podling kubectl wait --for=condition=Ready nodes --all --timeout=90s")
        database.wait_for(database.is_whole)
        database.wait_for(partial(database.has_acknowledged, len(database.acknowledged()) + 30))
        acknowledged = database.acknowledged()
        assert not acknowledged - set(database.query("TABLE rows")), fault
    (segment,) = database.query("SELECT pg_walfile_name(pg_current_wal_lsn())")
    promotions = int(segment[:8], 16) - 1
    sys.stdout.write(f"{len(acknowledged)} rows were kept through {promotions} promotions\n")
    assert promotions >= 3
