"""What the cluster concludes from its own calls."""

import pytest

from podling.proxy.acme import obstacles
from podling.proxy.acme.obstacles import Answer, View

OWN, OTHER = "192.0.2.1", "192.0.2.9"
RIGHT, WRONG, NONE, HIGH = Answer


@pytest.mark.parametrize(
    ("public", "own", "text", "is_plain"),
    [
        ({}, RIGHT, "no IPv4 address", True),
        ({OTHER: WRONG}, RIGHT, f"Point the A record of shop.example at {OWN}", True),
        ({OWN: WRONG}, WRONG, "Stop the other program", True),
        ({OWN: NONE}, NONE, "port 80 is closed", True),
        ({OWN: HIGH}, HIGH, "sysctl", True),
        ({OTHER: NONE}, NONE, "every firewall", True),
        ({OTHER: NONE}, HIGH, "sysctl", False),
        ({OTHER: NONE}, RIGHT, "does not answer at port 80", False),
        ({OWN: RIGHT, OTHER: NONE}, RIGHT, f"leads to {OTHER}", False),
    ],
)
def test_an_obstacle_is_plain_unless_nat_could_explain_it(public, own, text, is_plain):
    found = obstacles.find(View("shop.example", public, {OWN: own}), "sysctl", is_reachable=True)
    assert (text in " ".join(found.problem), found.is_plain) == (True, is_plain)


def test_a_cluster_of_one_machine_needs_something_that_forwards_to_it():
    view = View("shop.example", {OTHER: NONE}, {OWN: HIGH})
    assert "--advertise" in obstacles.find(view, "", is_reachable=False).problem.remedy
    assert not obstacles.find(view._replace(public={OTHER: RIGHT}), "", is_reachable=False)
