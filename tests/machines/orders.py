"""A customer of the database in `database`, on a machine of its own."""

import contextlib
import select
import threading
import time

from tests.machines.database import PSQL
from tests.machines.lan import until
from tests.waiting import eventually

PORT = 30432
SERVICE = {
    "apiVersion": "v1",
    "kind": "Service",
    "metadata": {"name": "db"},
    "spec": {
        "type": "NodePort",
        "selector": {"app": "db"},
        "ports": [{"port": 5432, "nodePort": PORT}],
    },
}
PACE = 0.05
PATIENCE = 10


class Customer:
    """Keeps inserting numbers through the node port of any machine, and connects again."""

    def __init__(self, own, machines):
        machines[0].apply(SERVICE)
        hosts = ",".join(each.address for each in machines)
        self.address = (
            f"'host={hosts} port={PORT} user=postgres password=swordfish connect_timeout=2'"
        )
        self.acknowledged = {}
        """The time for each number."""
        self.last_sent = 1000
        """The numbers rise, and begin after those that the database starts with."""
        self._own, self._done = own, threading.Event()

    @contextlib.contextmanager
    def ordering(self):
        (thread := threading.Thread(target=self._keep_ordering)).start()
        try:
            self.is_served()
            yield self
        finally:
            self._done.set()
            thread.join()

    def _keep_ordering(self):
        while not self._done.wait(4 * PACE):
            with (
                self._own.started(f"psql -Atq {self.address}") as psql,
                contextlib.suppress(BrokenPipeError),
            ):
                while not self._done.wait(PACE) and self._order(psql):
                    pass

    def _order(self, psql):
        self.last_sent += 1
        number = self.last_sent
        psql.stdin.write(f"insert into orders values ({number}) returning *;\n")
        has_answer = select.select([psql.stdout], [], [], PATIENCE)[0]
        if is_taken := has_answer and psql.stdout.readline() == f"{number}\n":
            self.acknowledged[number] = time.time()
        return is_taken

    def is_served(self, describe=str):
        before = len(self.acknowledged)
        eventually(lambda: len(self.acknowledged) > before + 2, 120, describe)

    def acknowledged_before(self, moment):
        return {number for number, when in self.acknowledged.copy().items() if when < moment}

    def stored(self, machine):
        return set(map(int, until(machine, f"{PSQL} 'table orders'").split()))

    def lost(self, machine):
        expected = set(self.acknowledged.copy())
        return expected - self.stored(machine)
