#!/usr/bin/env python3
"""Benchmark the CPU time, in microseconds, of processing a custom resource before it is stored.

    benchmarks/custom_resources.py [--objects 2000] [--rounds 5]

Measures an object of about 2 KB with 120 values, and the compilation of its CRD's schema, which
happens once per version.
"""

import argparse
import copy
import time
from collections.abc import Callable
from typing import Any

import orjson

from podling.kube.custom import pruning, validation
from podling.kube.custom.structural import compile_schema

ITEM = {
    "type": "object",
    "required": ["name"],
    "properties": {
        "name": {"type": "string"},
        "value": {"type": "string", "default": "x"},
        "weight": {"type": "integer", "minimum": 0},
    },
}
SPEC = {
    "replicas": {"type": "integer", "format": "int32", "minimum": 0, "maximum": 10},
    "schedule": {"type": "string", "pattern": r"^(\d+|\*)(/\d+)?(\s+(\d+|\*)(/\d+)?){4}$"},
    "port": {
        "x-kubernetes-int-or-string": True,
        "anyOf": [{"type": "integer"}, {"type": "string"}],
    },
    "mode": {"type": "string", "enum": ["a", "b"]},
    "labels": {"type": "object", "additionalProperties": {"type": "string"}},
    "items": {
        "type": "array",
        "items": ITEM,
        "x-kubernetes-list-type": "map",
        "x-kubernetes-list-map-keys": ["name"],
    },
}
SCHEMA = {"type": "object", "properties": {"spec": {"type": "object", "properties": SPEC}}}


def example() -> dict[str, Any]:
    items = [{"name": f"n{i}", "value": "v" * 15, "weight": i} for i in range(25)]
    labels = {f"label-{i}": "v" * 10 for i in range(20)}
    spec = {"replicas": 3, "schedule": "* * * * */5", "port": 80, "mode": "a"}
    return {
        "apiVersion": "example.com/v1",
        "kind": "Job",
        "metadata": {"name": "a"},
        "spec": {**spec, "labels": labels, "items": items},
    }


def least(rounds: int, calls: int, call: Callable[[int], object]) -> float:
    """Return this thread's CPU microseconds per call, in the fastest round."""
    found = []
    for _ in range(rounds):
        started = time.thread_time()
        for number in range(calls):
            call(number)
        found.append((time.thread_time() - started) / calls * 1e6)
    return min(found)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--objects", type=int, default=2000)
    parser.add_argument("--rounds", type=int, default=5)
    options = parser.parse_args()
    node = compile_schema(SCHEMA)
    objects = [copy.deepcopy(example()) for _ in range(options.objects)]
    print(f"object of {len(orjson.dumps(objects[0]))} bytes")
    for name, step in (
        ("prune", lambda number: pruning.prune(node, objects[number])),
        ("default", lambda number: pruning.default(node, objects[number])),
        ("validate", lambda number: validation.validate(node, objects[number])),
        ("compile the schema", lambda number: compile_schema(SCHEMA)),
    ):
        print(f"{name:20}{least(options.rounds, options.objects, step):8.1f} us")


if __name__ == "__main__":
    main()
