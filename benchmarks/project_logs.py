"""Measures how a node reads a project's kept logs: their last lines, and a search beside zstdgrep.

    .venv/bin/python benchmarks/project_logs.py [--megabytes 1000] [--runs 3]

Three pods have written the lines of a web server at the same time, into files of 10 MB.
"""

import argparse
import resource
import statistics
import subprocess
import tempfile
import time
from pathlib import Path
from random import Random

from podling.kube.objects import kept_logs
from podling.node.kubelet.logs.kept import upkeep
from podling.node.kubelet.logs.kept.reading import Reading
from podling.node.kubelet.logs.kept.shelf import Origin, Shelf

LINES = 75_000
"""About 10 MB."""
SEARCH = "Traceback"


def fill(shelf: Shelf, plain: Path, files: int) -> None:
    rng = Random(0)
    texts = [
        f'10.0.{rng.randrange(256)}.{rng.randrange(256)} - "GET /orders/{rng.randrange(10**6)} '
        f'HTTP/1.1" 200 {rng.randrange(9999)} request={rng.randbytes(12).hex()} "curl/8.5"'
        for _ in range(LINES - 1)
    ]
    texts.insert(LINES // 2, f"{SEARCH} (most recent call last):")
    form = "".join(f"SECOND.{at * 13:06}000Z stdout F {text}\n" for at, text in enumerate(texts))
    start = time.time() - files
    for number in range(files):
        plain.write_text(form.replace("SECOND", kept_logs.stamp(start + number // 3)[:19]))
        shelf.link(plain, number + 1, Origin("web", f"web-{number % 3}"))
        plain.unlink()
        upkeep.tend(shelf, time.time())


def read(
    shelf: Shelf, files: int, request: kept_logs.Request, expected: int
) -> tuple[float, float]:
    """Return the seconds of wall time and of CPU time."""
    wall, cpu = time.perf_counter(), time.process_time()
    answer = b"".join(Reading(shelf, request, "node", files).pieces())
    assert answer.count(kept_logs.LINE_START) >= expected
    return time.perf_counter() - wall, time.process_time() - cpu


def zstdgrep(shelf: Shelf) -> float:
    before = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
    command = ["zstdgrep", "-F", SEARCH, *shelf.folder.iterdir()]
    subprocess.run(command, check=True, capture_output=True)
    return sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - before


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--megabytes", type=int, default=1000)
    parser.add_argument("--runs", type=int, default=3)
    options = parser.parse_args()
    files, runs = max(1, options.megabytes // 10), range(options.runs)
    with tempfile.TemporaryDirectory() as folder:
        shelf = Shelf(Path(folder, "kept"))
        fill(shelf, Path(folder, "0.log"), files)
        size = sum(each.stat().st_size for each in shelf.folder.iterdir())
        print(f"{files * 10} MB of logs take {size / 1e6:.0f} MB")
        tail = kept_logs.Request("key", tail=100)
        seconds = statistics.median(read(shelf, files, tail, 100)[0] for _ in runs)
        print(f"the last 100 lines: {seconds:.3f} s")
        search = kept_logs.Request("key", search=SEARCH)
        pairs = [(read(shelf, files, search, files)[1], zstdgrep(shelf)) for _ in runs]
        own, other = map(statistics.median, zip(*pairs, strict=True))
        print(f"a search: {own:.2f} s of CPU, zstdgrep {other:.2f} s, ratio {own / other:.2f}")


if __name__ == "__main__":
    main()
