"""Stalls of the machine do not count here, and a test may skip time."""

from tests.controlplane.replica.skipping import SkippingLoop


def pytest_asyncio_loop_factories():
    return {"steady": SkippingLoop}
