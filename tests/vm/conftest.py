import os
from pathlib import Path

import pytest

from tests.vm.machine import Machine


@pytest.fixture(scope="session")
def machine(tmp_path_factory):
    """One machine for all tests, because booting it takes a minute."""
    machine = Machine(Path(os.environ["PODLING_VM_TREE"]), tmp_path_factory.mktemp("vm"))
    try:
        machine.boot()
        yield machine
    finally:
        machine.cut_power()
