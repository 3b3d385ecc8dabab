"""Has a release prepare a relocation, and record the ports of a pod, in a stopped cluster.

`record.py` runs this with the release's Python, on a copy of its cluster.
"""

import random
import sys
from pathlib import Path

from podling.cluster.layout import Layout
from podling.cluster.state import cluster_file
from podling.launcher import new_addresses
from podling.launcher.machine_ports import MachinePorts
from podling.operate.backups import relocation

if __name__ == "__main__":
    layout, pod = Layout(Path(sys.argv[1])), sys.argv[2]
    moved = MachinePorts(layout, cluster_file.load(layout.cluster_file)).moved
    for port in (8080, 18080):  # These are the calls of a shim whose pod binds both.
        moved.make_room(pod, port, "TCP")
        moved.hold(pod, moved.actual(pod, port, "TCP"), "TCP", port)
    new_addresses.adopt = lambda *_: None  # The move is interrupted as soon as it is prepared.
    relocation.relocate(layout, random.Random(0), print)
