"""Stalls of the machine do not count here."""

import contextlib
import resource
import sys

import pytest

from tests.podling.cluster.fixtures import home, served
from tests.podling.launcher.stand_ins import StandIns
from tests.steady_loop import pytest_asyncio_loop_factories

__all__ = ["home", "pytest_asyncio_loop_factories", "served"]


@pytest.fixture
def stand_ins(served, tmp_path, monkeypatch):
    """No process runs yet. Another Python also means that no warm server of the user is found."""
    monkeypatch.setattr(sys, "executable", str(tmp_path / "python"))
    open_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    with contextlib.closing(StandIns(served, tmp_path / "python")) as stand_ins:
        yield stand_ins
    resource.setrlimit(resource.RLIMIT_NOFILE, open_files)  # Lending sockets raises the limit.


@pytest.fixture
def running(stand_ins):
    stand_ins.start_all()
    return stand_ins
