"""Compares `kind create cluster` with `podling up`, each until one node is Ready.

    python benchmarks/kind.py [ROUNDS]

Both clusters have one replica. They take turns, so that other load affects both alike. The first
round, which leaves a warm fork server, is not counted.
"""

import os
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

PODLING = str(Path(sys.executable).with_name("podling"))


def main(rounds: int) -> None:
    with tempfile.TemporaryDirectory() as home:
        environment = {"HOME": home, "PATH": os.environ["PATH"]}

        def run(*command: str) -> str:
            return subprocess.run(
                command, env=environment, capture_output=True, text=True, check=True
            ).stdout

        kind = run(PODLING, "kind", "--path").strip()
        ways = {
            "kind": ([kind, "create", "cluster"], [kind, "delete", "cluster"]),
            "up": ([PODLING, "up", "--replicas=1", "--nodes=1"], [PODLING, "down", "--purge"]),
        }
        seconds: dict[str, list[float]] = {name: [] for name in ways}
        for _ in range(rounds + 1):
            for name, (create, delete) in ways.items():
                began = time.monotonic()
                try:
                    run(*create)
                    seconds[name].append(time.monotonic() - began)
                finally:
                    run(*delete)
    ours, plain = (statistics.median(each[1:]) for each in seconds.values())
    print(f"kind create cluster {ours:.3f} s, podling up {plain:.3f} s, ratio {ours / plain:.2f}")


if __name__ == "__main__":
    main(int(sys.argv[1]) if sys.argv[1:] else 10)
