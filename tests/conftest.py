"""For all tests."""

import gc

import pytest
from hypothesis import HealthCheck, settings

from tests import leaks, properties, quick, second_tier, skips

SLOW_TEST_SECONDS = 900
"""When a slow test counts as hung. On a busy machine, one can take five times its usual time."""


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--slow", action="store_true", help="also run the tests marked `slow`")
    parser.addoption("--foreign", metavar="NAME", help="run only the tests marked `foreign(NAME)`")
    parser.addoption("--new-examples", action="store_true", help="give property tests random seeds")
    parser.addoption("--quick", action="store_true", help="run only what tests/quick.py allows")
    parser.addoption("--first-tier", action="store_true", help="leave skipped tests to the second")
    parser.addoption("--second-tier", action="store_true", help="run only tests/second_tier.py's")
    parser.addoption("--no-skips", action="store_true", help="allow only tests/skips.py's skips")


def pytest_configure(config: pytest.Config) -> None:
    gc.set_threshold(50_000, 20, 50)  # as in Podling's own processes
    config.pluginmanager.register(leaks)
    config.pluginmanager.register(skips.Skips(strict=config.getoption("--no-skips")))
    if config.getoption("--quick"):
        config.pluginmanager.register(quick.QuickRun())
    if config.getoption("--first-tier"):
        config.pluginmanager.register(second_tier.FirstTier())
    if config.getoption("--second-tier"):
        config.pluginmanager.register(second_tier.SecondTier(config))
    # How long an example takes depends on what else the machine does. The examples are the same in
    # every run, so that a result depends on nothing but the code.
    settings.register_profile(
        "podling",
        deadline=None,
        derandomize=not config.getoption("--new-examples"),
        max_examples=properties.FULL if config.getoption("--slow") else properties.FULL // 4,
        suppress_health_check=[HealthCheck.too_slow],
    )
    settings.load_profile("podling")


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    def is_chosen(item: pytest.Item) -> bool:
        foreign = item.get_closest_marker("foreign")
        if foreign or config.getoption("--foreign"):
            return bool(foreign) and foreign.args[0] == config.getoption("--foreign")
        is_slow = bool(item.get_closest_marker("slow"))
        return config.getoption("--slow") or config.getoption("--second-tier") or not is_slow

    config.hook.pytest_deselected(items=[item for item in items if not is_chosen(item)])
    items[:] = filter(is_chosen, items)
    for item in items:
        if item.get_closest_marker("slow") and not item.get_closest_marker("timeout"):
            item.add_marker(pytest.mark.timeout(SLOW_TEST_SECONDS))
