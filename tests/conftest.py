"""For all tests."""

import pytest
from hypothesis import HealthCheck, settings

# How long an example takes depends on what else the machine does. The examples are the same in
# every run, so that what is said of a change depends on nothing but the change; to look for others,
# run with `--hypothesis-profile=search`.
for name, same in (("podling", True), ("search", False)):
    settings.register_profile(
        name, deadline=None, derandomize=same, suppress_health_check=[HealthCheck.too_slow]
    )
settings.load_profile("podling")


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--slow", action="store_true", help="run the tests marked `slow`, too")


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if not config.getoption("--slow"):
        slow = [item for item in items if item.get_closest_marker("slow")]
        config.hook.pytest_deselected(items=slow)
        items[:] = [item for item in items if not item.get_closest_marker("slow")]
