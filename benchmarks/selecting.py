#!/usr/bin/env python3
"""Benchmark filtering a list by a label selector.

    benchmarks/selecting.py [--objects 5000] [--runs 20]

Measures the CPU time of one list by a label that no object has, and compares it with matching each
object individually, as a watch does for each event.
"""

import argparse
import time
from collections.abc import Callable

import orjson
from measuring import Goal, report

from podling.controlplane.apiserver.resources.built_in import built_in
from podling.controlplane.apiserver.resources.catalogue import Catalogue
from podling.controlplane.apiserver.storage.encoded import Encoded
from podling.controlplane.apiserver.storage.interface import KeyValue
from podling.controlplane.apiserver.strategies import StrategyConfig
from podling.controlplane.apiserver.watch_cache import kind_cache
from podling.controlplane.apiserver.watch_cache.selection import select
from podling.kube.kinds import CONFIG_MAP

GOAL = Goal(1, "ms")
RESOURCE = Catalogue(built_in(StrategyConfig())).of(CONFIG_MAP)


def entry(number: int) -> Encoded:
    name = f"object-{number:06}"
    labels = {"app": "web", "team": f"team-{number % 50}"}
    metadata = {"name": name, "namespace": "default", "labels": labels}
    value = orjson.dumps({"kind": "ConfigMap", "apiVersion": "v1", "metadata": metadata})
    key = RESOURCE.storage_key("default", name)
    return kind_cache.encode(RESOURCE, KeyValue(key, value, 1, number + 1, 1, 0))


def milliseconds(function: Callable[[], object]) -> float:
    began = time.process_time()
    function()
    return (time.process_time() - began) * 1e3


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--objects", type=int, default=5_000)
    parser.add_argument("--runs", type=int, default=20)
    options = parser.parse_args()
    entries = [entry(number) for number in range(options.objects)]
    selection = select(RESOURCE, "default", "app=none")
    cache = kind_cache.KindCache(RESOURCE, 1000, 1 << 20)
    cache.load(entries, len(entries))
    indexed, together, apart = [], [], []
    for _ in range(options.runs):
        found = milliseconds(lambda: cache.snapshot(selection.prefix, labels=selection.labels))
        indexed.append(found)
        together.append(milliseconds(lambda: selection.choose(entries)))
        apart.append(milliseconds(lambda: [one for one in entries if selection.matches(one)]))
    report("a label that none has, by the index", indexed, "ms", GOAL)
    report("a label that none has, without it", together, "ms", GOAL)
    shares = [quick / slow for quick, slow in zip(together, apart, strict=True)]
    report("as a share of judging each by itself", shares, "", Goal(0.25, ""))


if __name__ == "__main__":
    main()
