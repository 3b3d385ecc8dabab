"""Run a command in a place. Its processes and files are gone when the command ends."""

import argparse
import subprocess
import sys
from collections import Counter
from pathlib import Path

from tests.places.catalog import PLACES
from tests.places.servers import Servers
from tests.places.visit import obstacle, visit


def main() -> int | str:
    parser = argparse.ArgumentParser(prog="python -m tests.places", description=__doc__)
    parser.add_argument(
        "--share", action="append", default=[], type=Path, metavar="DIRECTORY",
        help="let the command change this directory; it starts in the first (default: none)",
    )  # fmt: skip
    parser.add_argument(
        "--online", action="store_true", help="use the machine's network (default: no route out)"
    )
    parser.add_argument("place", choices=PLACES)
    parser.add_argument("command", nargs=argparse.PARSER, help="a program and its arguments")
    options = parser.parse_args()
    shared = [directory.resolve() for directory in options.share]
    for directory in shared:
        if not directory.is_dir():
            parser.error(f"{directory} is not a directory")
    place, servers = PLACES[options.place], Servers()
    if options.online and place.is_lived_in:
        parser.error(f"{place.name} has a network of its own, and cannot be --online")
    if problem := obstacle():
        return problem
    with visit(place, shared, online=options.online, servers=servers) as prefix:
        status = subprocess.call([*prefix, *options.command])
    for call, count in Counter(servers.take_calls()).items():
        sys.stderr.write(f"calls to the machine's servers: {count} over {call}\n")
    return status


if __name__ == "__main__":
    sys.exit(main())
