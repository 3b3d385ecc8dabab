"""Merges a node's container logs into one file: `namespace/pod/container time stream text`.

It remembers nothing: when it is started again, it truncates the file.
"""

import sys
import time
from pathlib import Path
from typing import TextIO

logs: dict[Path, TextIO] = {}
with Path(sys.argv[1]).open("w") as collected:
    while True:
        found = set(Path("/var/log/containers").glob("*.log"))
        for path in logs.keys() - found:
            logs.pop(path).close()
        for path in found:
            pod, namespace, container = path.stem.rpartition("-")[0].split("_")
            for line in logs.get(path) or logs.setdefault(path, path.open()):
                collected.write(f"{namespace}/{pod}/{container} {line}")
        collected.flush()
        time.sleep(1)
