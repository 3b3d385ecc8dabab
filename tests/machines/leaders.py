"""Finds the machine whose store leads."""

from tests.machines.lan import Machine
from tests.waiting import wait_for


def leader_first(machines: list[Machine]) -> list[Machine]:
    machines[0].wait_until_well()

    def leaders() -> list[str]:
        answering = [each for each in machines[0].status()["machines"] if each["report"]]
        return [m["machine"]["name"] for m in answering if m["report"]["store"] == "leader"]

    found = wait_for(leaders, 90, lambda: "a leader")
    return sorted(machines, key=lambda each: each.name not in found)
