"""The injector and the targets of a cluster of stand-ins."""

from random import Random

import pytest

from podling.launcher.chaos.injector import Injector
from podling.launcher.chaos.targets import Targets


@pytest.fixture
def chaos(served, stand_ins):
    """No API server is started for it unless the test removes these answers."""
    empty = 200, {"items": []}
    answers = {"GET /api/v1/nodes": empty, "GET /podling/v1/faults": empty}
    served.servers["replica-1"].answers |= answers | {"DELETE /podling/v1/faults": empty}
    return Injector(stand_ins.launcher, Random(0))


@pytest.fixture
def targets(stand_ins):
    return Targets(stand_ins.launcher, Random(0))
