#!/usr/bin/env python3
"""Time the commands of the README and the guides in a default cluster, small and ten times larger.

    benchmarks/commands.py [--sizes 1 10]

Each unit of size is a project, 50 ConfigMaps, and in the first project 200 files and 10,000 lines
of log. CPU times are the command's own, also as a multiple of `python -c "import click"`.
"""

import argparse
import json
import resource
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

PODLING = str(Path(sys.executable).with_name("podling"))
READING = (
    "--help",
    "status",
    "doctor",
    "logs",
    "kubeconfig",
    "kubectl get pods -A",
    "image list",
    "volume list",
    "project list",
    "project status shop-0",
    "project history shop-0",
    "project logs shop-0",
)
CHANGING = (
    "up",
    "deploy shop-0",
    "project env shop-0 COLOR=green",
    "project rollback shop-0",
    "project run shop-0 -- true",
    "backup saved.tar",
    "preview -- kubectl create configmap more",
    "snapshot save before",
    "chaos kill leader",
    "chaos heal",
    "down",
    "up",
)


def timed(command: list[str], folder: Path) -> tuple[float, float]:
    """Return the seconds and the CPU seconds that a command takes."""
    began, before = time.perf_counter(), resource.getrusage(resource.RUSAGE_CHILDREN)
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
    if done.returncode:
        sys.exit(f"{' '.join(command)} failed:\n{done.stdout}{done.stderr}")
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return time.perf_counter() - began, sum(after[:2]) - sum(before[:2])


def median(command: list[str], folder: Path, runs: int) -> tuple[float, float]:
    walls, cpus = zip(*(timed(command, folder) for _ in range(runs)), strict=True)
    return statistics.median(walls), statistics.median(cpus)


def fill(podling: list[str], folder: Path, size: int) -> None:
    for number in range(size):
        project = folder / f"shop-{number}"
        project.mkdir()
        units = 0 if number else size
        command = f"seq {10_000 * units}; exec python3 -m http.server $PORT"
        (project / "Procfile").write_text(f"web: {command}\n")
        for each in range(200 * units):
            (project / f"page-{each}.html").write_text(f"<p>Page {each}</p>\n" * 200)
        timed([*podling, "deploy", project.name], folder)
    head = {"apiVersion": "v1", "kind": "ConfigMap", "data": {"text": "x" * 1000}}
    items = [head | {"metadata": {"name": f"map-{each}"}} for each in range(50 * size)]
    (folder / "maps.json").write_text(
        json.dumps({"apiVersion": "v1", "kind": "List", "items": items})
    )
    timed([*podling, "kubectl", "create", "-f", "maps.json"], folder)


def measure(size: int) -> None:
    with tempfile.TemporaryDirectory() as name:
        folder, podling = Path(name), [PODLING, "--dir", f"{name}/cluster"]
        try:
            timed([*podling, "up"], folder)
            fill(podling, folder, size)
            _, click = median([sys.executable, "-c", "import click"], folder, 9)
            print(f"size {size}; importing click takes {click:.3f} s of CPU time")
            for line in (*READING, *CHANGING):
                wall, cpu = median([*podling, *line.split()], folder, 5 if line in READING else 1)
                print(
                    f"  {line:<42}{wall:6.2f} s  CPU {cpu:5.2f} s {cpu / click:5.1f}x", flush=True
                )
        finally:
            timed([*podling, "down", "--purge"], folder)


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--sizes", type=int, nargs="+", default=[1, 10])
    for size in parser.parse_args().sizes:
        measure(size)


if __name__ == "__main__":
    main()
