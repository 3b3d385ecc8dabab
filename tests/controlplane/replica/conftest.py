"""Stalls of the machine do not count here, and a test may skip time."""

import pytest

from tests.controlplane.replica.skipping import SkippingLoop


def pytest_asyncio_loop_factories():
    return {"steady": SkippingLoop}


@pytest.fixture(autouse=True)
def only_warnings(caplog):
    """Some tests compare the whole log, whatever level an earlier test has left."""
    caplog.set_level("WARNING")
