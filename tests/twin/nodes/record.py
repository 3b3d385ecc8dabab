"""What a real node did in each scenario: kubelet 1.34.3 and containerd 1.6, on cgroup v1.

`python -m tests.twin.nodes.record [SCENARIO]...` plays these scenarios again, and all new ones.
"""

import json
import sys
from pathlib import Path

from tests.twin.nodes import sides
from tests.twin.nodes.comparison import NOT_COUNTED, observe
from tests.twin.nodes.scenarios import SCENARIOS

FILE = Path(__file__).with_name("record.json")


def read():
    return json.loads(FILE.read_text())


def renew(names):
    record = read()
    record |= observe(
        sides.REAL, [each for each in SCENARIOS if each in names or each not in record]
    )
    lines = []
    for name in sorted(SCENARIOS):
        counted = {key: value for key, value in record[name].items() if key[0] not in NOT_COUNTED}
        lines.append(f'"{name}": {json.dumps(counted)}')
    FILE.write_text("{\n" + ",\n".join(lines) + "\n}\n")


if __name__ == "__main__":
    renew(sys.argv[1:])
