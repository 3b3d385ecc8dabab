"""Stalls of the machine do not count here."""

from tests.podling.cluster.fixtures import home, served
from tests.steady_loop import pytest_asyncio_loop_factories

__all__ = ["home", "pytest_asyncio_loop_factories", "served"]
