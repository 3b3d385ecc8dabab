#!/usr/bin/env python3
"""Benchmark a job under examples/in-user-mode-linux, relative to the same job without it.

The job starts a cluster, runs a pod, and removes the cluster. Run this as root, as the guest is.
"""

import subprocess
import sys
import time
from pathlib import Path

from measuring import report

ROUNDS = 2
SCRIPT = Path(__file__).parents[1] / "examples/in-user-mode-linux"
JOB = """
export PODLING_DIR=$(mktemp -d)
podling() { "$0" -m podling "$@"; }
trap 'podling down --purge' EXIT
podling up --replicas 1 --nodes 1 --network loopback --timings upstream --timeout 10m
podling kubectl run task --image=python --restart=Never --command -- true
podling kubectl wait --for=jsonpath={.status.phase}=Succeeded pod/task --timeout=10m
"""


def seconds(*prefix: Path) -> float:
    started = time.monotonic()
    subprocess.run([*prefix, "bash", "-ec", JOB, sys.executable], check=True, stdout=sys.stderr)
    return time.monotonic() - started


def main() -> None:
    rounds = [(seconds(SCRIPT), seconds()) for _ in range(ROUNDS)]
    report("under User-Mode Linux", [inside for inside, _ in rounds], "s")
    report("without it", [outside for _, outside in rounds], "s")
    report("ratio", [inside / outside for inside, outside in rounds], "")


if __name__ == "__main__":
    main()
