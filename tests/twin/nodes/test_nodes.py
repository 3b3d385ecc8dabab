"""A strict node does what a real one does, and a default one differs only for known reasons."""

from pathlib import Path

import pytest
import yaml

from tests import abilities
from tests.twin.nodes import record, sides
from tests.twin.nodes.comparison import differences, observe
from tests.twin.nodes.scenarios import SCENARIOS
from tests.twin.sides import EVERYTHING, MARKS

pytestmark = MARKS

RUNS = 3
OURS = f"{sides.STRICT} --timings upstream"
KNOWN = {
    "capabilities-default": "MKNOD",
    "capabilities-of-non-root": "MKNOD",
    "devices": "MKNOD",
    "kernel-files": "devices are bind mounts",
    "log-of-terminal": "the terminal is /dev/console",
    "env-of-exec": "PODLING_CONTAINER",
    "env-pod-ip-undeclared": "POD_IP",
    "command-in-bad-directory": "a relative workingDir",
    "grace-shortened": "a bug of 1.34",
    "resize-infeasible": "later versions refuse it at once",
}
"""The scenarios that differ. docs/reference/conformance.md gives the reasons."""


@pytest.fixture(autouse=True)
def real_node():
    abilities.require(abilities.KUBELET)
    if missing := sides.missing_programs():
        pytest.skip(f"needs {', '.join(missing)}")


def differing(names, *real_runs):
    """Play scenarios on our node, and return those that agree with none of the real runs."""
    ours = observe(OURS, names)
    for real in real_runs:
        found = differences(real, ours)
        ours = {name: ours[name] for name in found}
    for name, text in found.items():
        print(name, text, sep="\n")
    print(f"{len(names) - len(found)} of {len(names)} agree in this run.")
    return list(found)


def lasting_differences(names, *real_runs):
    """Return what differs in each of several runs. A real node does not always repeat itself."""
    for _ in range(RUNS):
        real_runs = (*real_runs, observe(sides.REAL, names))
        names = differing(names, *real_runs)
    return set(names)


@pytest.mark.ci_root(only=["0"])
@pytest.mark.timeout(2400)
@pytest.mark.parametrize("third", range(3))
def test_all_scenarios_agree_with_the_record(third):
    """The kernel and the load change some results, so a real node here has the last word."""
    recorded = record.read()
    assert recorded.keys() == SCENARIOS.keys(), "run `python -m tests.twin.nodes.record`"
    names = [name for name in SCENARIOS if name not in KNOWN][third::3]
    assert not lasting_differences(differing(names, recorded), recorded)


@pytest.mark.release
@pytest.mark.skipif(not EVERYTHING, reason="$TWIN is not `all`")
def test_only_the_known_scenarios_differ():
    assert not lasting_differences(SCENARIOS) - KNOWN.keys()


def unexplained(recorded, ours):
    """Describe the differences for which default_differences.yaml gives no reason."""
    reasons = yaml.safe_load(Path(__file__).with_name("default_differences.yaml").read_text())
    known = {name: keys for group in reasons.values() for name, keys in group.items()}

    def rest(side):
        return {
            name: {key: value for key, value in seen.items() if key not in known.get(name, ())}
            for name, seen in side.items()
        }

    return differences(rest(recorded), rest(ours))


@pytest.mark.release
@pytest.mark.timeout(2400)
def test_an_ordinary_users_default_cluster_differs_only_for_known_reasons():
    recorded = record.read()
    ours = observe(sides.DEFAULT, SCENARIOS)
    found = differences(recorded, ours)
    print(f"{len(ours) - len(found)} of {len(ours)} agree at the first run. These differ:", *found)
    for _ in range(RUNS - 1):
        new = unexplained(recorded, ours)
        for name, text in new.items():
            print(f"{name} is run again, because it differs for no known reason:\n{text}")
        ours |= observe(sides.DEFAULT, new)
    new = unexplained(recorded, ours)
    assert not new, "\n".join(f"{name}\n{text}" for name, text in new.items())
