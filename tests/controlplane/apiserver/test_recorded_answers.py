"""Validation and defaults agree with the answers that were recorded from kube-apiserver.

`tests/twin/api` says how to record them again, and how to accept a difference.
"""

import pytest

from tests.twin.api import recording
from tests.twin.api.boundaries import specimens
from tests.twin.api.replay import Replay
from tests.twin.api.sampling import telling_cases

SPECIMENS = specimens()
LEFT_TO_CI = "ValidatingAdmissionPolicy/rich"
"""Each of its cases compiles CEL, which takes ten times as long as other validation."""


async def check(specimen, cases):
    replay = Replay()
    await replay.examine(specimen, cases)
    assert replay.outcomes
    assert not replay.problems, "\n".join(["Kubernetes / Podling:", *replay.problems])


def test_the_recording_is_of_the_present_specimens():
    assert recording.load().specimens == SPECIMENS, "run: python -m tests.twin.api.record"


@pytest.mark.parametrize("specimen", [name for name in SPECIMENS if name != LEFT_TO_CI])
async def test_each_field_takes_an_unusual_value_and_refuses_a_plausible_one(specimen):
    await check(specimen, telling_cases()[specimen])


@pytest.mark.ci(only=["Pod/containers", "PodD*", "P[!o]*", "[!P]*"])
@pytest.mark.parametrize("specimen", SPECIMENS)
async def test_every_boundary_value_gets_the_real_answer(specimen):
    await check(specimen, recording.load().cases[specimen])
