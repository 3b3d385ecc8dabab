"""The guide's backup with restic, restored under another name, address and home."""

import re
from pathlib import Path

import pytest

from tests.docs.guide_runner import missing_lines
from tests.machines.database import HAS_PROGRAMS, OWNERS, start_database
from tests.machines.lan import ROOTLESS, USER, Lan, Machine, until

pytestmark = [
    pytest.mark.release,
    pytest.mark.skipif(not HAS_PROGRAMS, reason="the guide needs restic and postgresql"),
]

GUIDE = (Path(__file__).parents[2] / "docs/guide/backups.md").read_text()
SECTION = GUIDE.split("\n## Volumes, with restic\n")[1].split("\n## ")[0]
SAVING, RESTORING = re.findall(r"```console\n(.*?)```", SECTION, re.DOTALL)
REPOSITORY = "export REPOSITORY=/mnt/repository"


def follow(machine: Machine, block: str) -> None:
    for command, shown in re.findall(r"vm\d\$ (.*)\n((?:(?!vm\d\$).*\n)*)", block):
        printed = until(machine, command) if "kubectl exec" in command else machine(command)
        assert not missing_lines(shown, printed), printed


@pytest.mark.parametrize(
    ("lan", "advertises"),
    [(0, True), (ROOTLESS, True), (0, False), (ROOTLESS, False), (USER, False)],
    indirect=["lan"],
)
def test_the_rows_come_back_on_an_empty_machine(lan: Lan, advertises: bool) -> None:
    old, new = lan[1], lan[2]
    old.profile = f"{REPOSITORY}; cd; echo swordfish >secret"
    new.profile = f"{REPOSITORY} HOME=/mnt/other; mkdir -p ~; cd; echo swordfish >secret"
    if lan.user == ROOTLESS:
        new.root("echo tester:900000:65536 | tee /etc/subuid /etc/subgid")
    old(f"podling up --advertise {old.address}" if advertises else "podling up")
    start_database(old)
    owners = old(OWNERS)

    follow(old, SAVING)
    old.power_off()
    (old.home / "repository").rename(new.home / "repository")
    (old.home / "secret").rename(new.home / "secret")  # The schedule names this path.
    follow(new, RESTORING if advertises else re.sub(r" --advertise \S+", "", RESTORING))

    assert new(OWNERS) == owners != ""
    assert new("podling kubectl exec db-0 -- printenv POSTGRES_PASSWORD") == "swordfish\n"
    new.wait_until_well()
