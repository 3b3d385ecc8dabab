"""For all tests."""

import gc
import signal
import sys

import pytest
from hypothesis import HealthCheck, settings

from tests import compile_once, leaks, properties, quick, skips, temporary_home, tiers, too_slow
from tests.stray_processes import StrayProcesses


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--slow", action="store_true", help="also run the tests marked `release`")
    parser.addoption("--foreign", metavar="NAME", help="run only the tests marked `foreign(NAME)`")
    parser.addoption("--new-examples", action="store_true", help="give property tests random seeds")
    parser.addoption("--quick", action="store_true", help="run only what tests/quick.py allows")
    parser.addoption("--tiers", help=f"some of {','.join(tiers.TIERS)} (default: all but release)")
    parser.addoption("--no-skips", action="store_true", help="allow only tests/skips.py's skips")


def pytest_configure(config: pytest.Config) -> None:
    gc.set_threshold(50_000, 20, 50)  # as in Podling's own processes
    # A shell starts background jobs with SIGINT ignored, which the tests' processes would inherit.
    if signal.getsignal(signal.SIGINT) == signal.SIG_IGN:
        signal.signal(signal.SIGINT, signal.default_int_handler)
    config.pluginmanager.register(leaks)
    config.pluginmanager.register(temporary_home)
    config.pluginmanager.register(skips.Skips(strict=config.getoption("--no-skips")))
    if config.getoption("--quick"):
        config.pluginmanager.register(quick.QuickRun())
    if hasattr(config, "workerinput"):
        config.pluginmanager.register(compile_once)
    elif sys.platform == "linux":
        config.pluginmanager.register(StrayProcesses())
    if not config.getoption("--slow"):  # It makes the property tests of the first tier longer.
        config.pluginmanager.register(too_slow)
    config.pluginmanager.register(tiers.Tiers(config, _chosen_tiers(config)))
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


def _chosen_tiers(config: pytest.Config) -> set[str]:
    if config.getoption("--slow"):
        return set(tiers.TIERS)
    if named := config.getoption("--tiers"):
        return tiers.parse(named)
    return {"first_tier"} if config.getoption("--quick") else set(tiers.TIERS) - {"release"}
