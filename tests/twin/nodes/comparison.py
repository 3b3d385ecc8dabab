"""Plays scenarios on both sides, and describes how their observations differ."""

import difflib
from concurrent.futures import ThreadPoolExecutor

from tests.twin.nodes import sides
from tests.twin.nodes.cluster import Cluster
from tests.twin.nodes.scenarios import SCENARIOS
from tests.twin.nodes.trial import Trial

PARALLEL = 12
NOT_COUNTED = "#~"
"""The first characters of the observations that are measurements or wording."""


def observe(side, names, parallel=PARALLEL):
    """Return the observations of each scenario on a new cluster."""
    return sides.call(side, play, list(names), parallel) if names else {}


def play(names, parallel):
    cluster = Cluster("kubeconfig")
    slow_first = sorted(names, key=lambda name: not name.startswith("slow-"))
    trials = [Trial(cluster, name) for name in slow_first]
    with ThreadPoolExecutor(parallel) as pool:
        list(pool.map(lambda trial: trial.play(SCENARIOS[trial.name]), trials))
    # A kubelet writes its Events in order, so all others come before this one.
    trials[0].pod("true", name="last")
    trials[0].event("Started", "last")
    return {trial.name: trial.observations() for trial in trials}


def differences(real, ours, ignored=NOT_COUNTED):
    """Describe each scenario that differs, or did not finish. `-` marks the real node's lines."""
    found = {name: "\n".join(_describe(real[name], ours[name], ignored)) for name in ours}
    return {name: text for name, text in found.items() if text}


def _describe(real, ours, ignored):
    for key in real | ours:
        if key == "stopped by" or (key[0] not in ignored and real.get(key) != ours.get(key)):
            yield f"  {key}"
            lines = difflib.ndiff(_lines(real.get(key)), _lines(ours.get(key)))
            yield from (f"    {line[:300]}" for line in lines if line[0] in "+-")


def _lines(value):
    return list(map(repr, value.split("\n") if isinstance(value, str) else [value]))
