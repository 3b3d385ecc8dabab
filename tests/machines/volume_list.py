"""What `podling volume list` tells a user about volumes and their copies."""

import json
import time
from typing import Any

from tests.machines.lan import Machine
from tests.waiting import eventually


def rows(machine: Machine) -> list[dict[str, Any]]:
    return json.loads(machine("podling volume list -o json"))["volumes"]


def row(machine: Machine, claim: str) -> dict[str, Any]:
    """Return the row of a claim, which is given as NAMESPACE/NAME."""
    (found,) = (each for each in rows(machine) if each["claim"] == claim)
    return found


def wait_for_new_copies(machine: Machine) -> None:
    """Wait until the copy of each volume without a standby has all that was written so far."""
    began = time.time()

    def are_new() -> bool:
        oldest_allowed = time.time() - began
        ages = [each["copy_age_seconds"] for each in rows(machine) if not each.get("standbys")]
        assert ages
        return all(age is not None and age < oldest_allowed for age in ages)

    eventually(are_new, 120, lambda: f"new copies: {rows(machine)}")
