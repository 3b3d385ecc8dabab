"""docs/guide/machines.md, word for word."""

import re
from functools import partial
from pathlib import Path

import pytest

from tests.docs.guide_runner import missing_lines
from tests.machines.lan import USER, Lan
from tests.waiting import eventually

GUIDE = (Path(__file__).parents[2] / "docs/guide/machines.md").read_text()


@pytest.mark.ci
@pytest.mark.parametrize(
    ("section", "lan"),
    [
        pytest.param("Three machines", 0, marks=pytest.mark.release),
        ("Two machines", USER),
        pytest.param("Three machines", USER, marks=pytest.mark.release),
        pytest.param("Two machines", 0, marks=pytest.mark.release),
    ],
    indirect=["lan"],
)
def test_the_guide_works_as_written(section: str, lan: Lan) -> None:
    text = GUIDE.split(f"\n## {section}\n")[1].split("\n## ")[0]
    token = printed = ""
    for line in "".join(re.findall(r"```console\n(.*?)```", text, re.DOTALL)).splitlines():
        if prompt := re.fullmatch(r"vm(\d)\$ (.*)", line):
            command = partial(lan[int(prompt[1])], prompt[2].replace("TOKEN", token))
            printed = command()
            token = [token, *re.findall(r"--token (\S+)", printed)][-1]
        elif missing_lines(line, printed):  # A busy machine may miss one round of reports.
            eventually(lambda: not missing_lines(line, command()), 60, command)  # noqa: B023

    lan[2].wait_until_well()
    assert len(lan[2].status()["machines"]) == {"Two": 2, "Three": 3}[section.split()[0]]
