"""The fixtures for tests of packing, with an event loop whose timeouts ignore a stalled machine."""

from tests.podling.cluster.fixtures import home, served
from tests.steady_loop import pytest_asyncio_loop_factories

__all__ = ["home", "pytest_asyncio_loop_factories", "served"]
