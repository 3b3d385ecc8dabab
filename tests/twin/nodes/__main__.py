"""Compares the nodes, and prints what differs: `-` is the real node, and `+` is Podling's."""

import argparse
import json
import re
import signal
import sys
from pathlib import Path

from tests.twin.nodes import sides
from tests.twin.nodes.comparison import PARALLEL, differences, observe
from tests.twin.nodes.scenarios import SCENARIOS


def main():
    parser = argparse.ArgumentParser("python -m tests.twin.nodes", description=__doc__)
    parser.add_argument("--only", default="", metavar="REGEX", help="the scenarios to run")
    parser.add_argument(
        "--up", default=sides.STRICT, help="flags of `podling up`, `default` or `real`"
    )
    parser.add_argument("--record", type=Path, help="keep and reuse the real node's results")
    parser.add_argument("--parallel", type=int, default=PARALLEL, help="scenarios at a time")
    parser.add_argument("--wording", action="store_true", help="also compare messages")
    options = parser.parse_args()
    if missing := sides.missing_programs():
        parser.error(f"not in $KUBERNETES_PROGRAMS or $PATH: {', '.join(missing)}")
    names = [name for name in SCENARIOS if re.search(options.only, name)]
    if not names:
        parser.error("no scenario has such a name")
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    record = options.record
    real = json.loads(record.read_text()) if record and record.exists() else {}
    real |= observe(sides.REAL, [name for name in names if name not in real], options.parallel)
    if record:
        record.write_text(json.dumps(real, indent=1))
    ours = observe(options.up, names, options.parallel)
    found = differences(real, ours, "#" if options.wording else "#~")
    for name, text in found.items():
        print(name, text, sep="\n")
    print(f"{len(names) - len(found)} of {len(names)} agree")
    return bool(found)


if __name__ == "__main__":
    sys.exit(main())
