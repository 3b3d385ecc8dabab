"""The world of the tests of Ingresses."""

from tests.proxy.ingress.conftest import pytest_asyncio_loop_factories, world

__all__ = ["pytest_asyncio_loop_factories", "world"]
