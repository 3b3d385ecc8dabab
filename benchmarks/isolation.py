#!/usr/bin/env python3
"""Benchmark how a busy API server delays heartbeats in its own process and in a separate one.

    benchmarks/isolation.py [--seconds 3] [--rounds 3]

A loop fires every 20 ms and does a few small reads and writes, as Raft does. It runs alternately in
a thread of a busy process and in its own process. The busy work is either pure Python, which
releases the GIL every 5 ms, or C calls of about 100 ms, which do not release it.
"""

import argparse
import asyncio
import multiprocessing
import os
import statistics
import threading
import time
from collections.abc import Callable
from multiprocessing.queues import SimpleQueue

import orjson
import uvloop
from measuring import report

INTERVAL = 0.02
DOCUMENT = orjson.dumps([{"number": n, "texts": [str(n)] * 5} for n in range(25_000)])


async def beat(seconds: float) -> list[float]:
    """Run the heartbeat loop and return how late each heartbeat was, in milliseconds."""
    loop = asyncio.get_running_loop()
    reading, writing = os.pipe()
    late = []
    end = loop.time() + seconds
    while (due := time.perf_counter() + INTERVAL) and loop.time() < end:
        await asyncio.sleep(INTERVAL)
        for _ in range(5):
            os.write(writing, b"x")
            os.read(reading, 1)
        late.append(1000 * (time.perf_counter() - due))
    return late


def heart(seconds: float, answer: "SimpleQueue[list[float]]") -> None:
    with asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
        answer.put(runner.run(beat(seconds)))


def python_code() -> None:
    sum(n * n for n in range(1000))


def call_into_c() -> None:
    orjson.loads(DOCUMENT)


def measure(where: type, work: Callable[[], None], seconds: float) -> list[float]:
    answer = multiprocessing.get_context("fork").SimpleQueue()
    runs = where(target=heart, args=(seconds, answer))
    runs.start()
    end = time.perf_counter() + seconds
    while time.perf_counter() < end:
        work()
    late = answer.get()
    runs.join()
    return late


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--seconds", type=float, default=3)
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    places = {"a thread": threading.Thread, "a process": multiprocessing.Process}
    for work in (python_code, call_into_c):
        found: dict[str, list[list[float]]] = {place: [] for place in places}
        for _ in range(options.rounds):
            for place, where in places.items():
                found[place].append(measure(where, work, options.seconds))
        for place, rounds in found.items():
            what = f"late in {place} beside {work.__name__.replace('_', ' ')}"
            report(f"{what}, median", [statistics.median(late) for late in rounds], "ms")
            report(f"{what}, worst", [max(late) for late in rounds], "ms")


if __name__ == "__main__":
    main()
