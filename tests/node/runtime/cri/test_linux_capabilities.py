"""Which of root's powers a container does not get."""

import pytest

from podling.node.cripb import api_pb2 as cri
from podling.node.runtime.cri import linux_capabilities
from podling.node.runtime.cri.linux_capabilities import DEFAULT, NAMES

pytestmark = pytest.mark.also_as_root


def kept(add: list[str], drop: list[str], *, privileged: bool = False) -> set[str]:
    capabilities = cri.Capability(add_capabilities=add, drop_capabilities=drop)
    security = cri.LinuxContainerSecurityContext(capabilities=capabilities, privileged=privileged)
    withheld = linux_capabilities.withheld(security)
    return {name for number, name in enumerate(NAMES) if number not in withheld}


@pytest.mark.parametrize(
    ("add", "drop", "expected"),
    [
        ([], [], DEFAULT),
        (["NET_ADMIN"], ["CAP_KILL", "chown"], DEFAULT - {"KILL", "CHOWN"} | {"NET_ADMIN"}),
        (["MKNOD"], [], DEFAULT | {"MKNOD"}),
        ([], ["ALL"], set()),
        (["NET_BIND_SERVICE"], ["ALL"], {"NET_BIND_SERVICE"}),
        (["ALL"], ["SYS_ADMIN"], set(NAMES) - {"SYS_ADMIN"}),
    ],
)
def test_a_container_keeps_the_usual_ones_and_what_it_asks_for(
    add: list[str], drop: list[str], expected: set[str]
) -> None:
    assert kept(add, drop) == expected


def test_a_privileged_container_keeps_all() -> None:
    assert kept([], ["ALL"], privileged=True) == set(NAMES)


def test_an_unknown_one_is_ignored_and_a_dropped_one_cannot_be_added() -> None:
    assert kept(["FLY", "KILL", "CHOWN"], ["ALL", "KILL"]) == {"CHOWN"}
