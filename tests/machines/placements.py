"""Follows the records of a cluster's volumes as they are written."""

import contextlib
import json
import os
import threading
from typing import NamedTuple

from podling.kube.objects import volume_state
from podling.kube.objects.volume_state import State, VolumeRecord
from podling.operate.volumes.replication import store
from tests.machines import volume_disks, volume_list
from tests.machines.lan import kill, until
from tests.waiting import eventually

CLAIM = "data-db-0"
"""That of the database in `database`."""
VOLUMES = "podling kubectl get --raw /api/v1/persistentvolumes"


class Place(NamedTuple):
    claim: str
    volume: str
    owner: str
    record: VolumeRecord


def _place(volume):
    record, claim = volume_state.of(volume), volume["spec"]["claimRef"]["name"]
    name, owner = volume["metadata"]["name"], volume_state.owner(volume)
    return record and Place(claim, name, owner, record)


def places(machine):
    """Return the volumes that have a record, by claim."""
    found = map(_place, json.loads(machine(VOLUMES))["items"])
    return {each.claim: each for each in found if each}


def machine_of(lan, node):
    return lan[int(node.removeprefix("node-vm"))]


@contextlib.contextmanager
def history(machine, react=lambda place: None):
    """Yield a list that grows by each record, which `react` sees at once in another thread."""
    seen = []

    def follow():
        for line in watch.stdout:
            with contextlib.suppress(json.JSONDecodeError):  # The watch may break off.
                if place := _place(json.loads(line)["object"]):
                    react(place)
                    seen.append(place)

    with machine.started(f"{VOLUMES}?watch=1") as watch:
        (thread := threading.Thread(target=follow)).start()
        try:
            yield seen
        finally:
            kill(watch)
            thread.join()


def _files(machines):
    """Return the directories of the volumes, the heads of the copies, and whatever is unfinished,
    except for the changes that a failed transfer has staged for the next one.
    """
    patterns = (
        "local.podling.io/*/*",
        *(f"{store.FOLDER}/{each}" for each in ("*/head", "*/next", "*/tree", ".trash/*")),
    )
    return {
        (f"node-{machine.name}", os.path.relpath(path, volume_disks.folder(machine)))
        for machine in machines
        for pattern in patterns
        for path in volume_disks.folder(machine).glob(pattern)
    }


def settle(machines):
    """Wait for one volume and one new copy, and nothing else."""
    last = None

    def is_tidy():
        nonlocal last
        _, volume, owner, record = last = places(machines[0])[CLAIM]
        expected = {
            (owner, f"local.podling.io/{owner}/{volume}"),
            (record.holder, f"{store.FOLDER}/{volume}/head"),
        }
        is_idle = record.state is State.OPEN and not (record.request or record.target)
        return is_idle and _files(machines) == expected

    until(machines[0], "podling kubectl wait --for condition=Ready nodes --all")
    volume_list.wait_for_new_copies(machines[0])
    eventually(is_tidy, 120, lambda: f"no leftovers: {last} {_files(machines)}")
