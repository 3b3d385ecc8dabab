"""Where a container without a cgroup finds its limits, for each layout of /sys/fs/cgroup."""

from pathlib import Path

import pytest

from podling.node.runtime.cgroups.values import Limits
from podling.node.runtime.cri import shown_limits
from podling.node.runtime.shim.protocol import Root
from tests.node.runtime.launched import spec

pytestmark = pytest.mark.also_as_root

V1 = {
    "memory/own/memory.limit_in_bytes": "64\n",
    "cpu,cpuacct/own/cpu.cfs_quota_us": "50000\n",
    "memory/memory.limit_in_bytes": "64\n",
    "cpu,cpuacct/cpu.cfs_quota_us": "50000\n",
    "memory/own/memory.usage_in_bytes": "7\n",
    "memory/memory.usage_in_bytes": "7\n",
}
V2 = ["own/memory.max", "own/cpu.max"]


@pytest.mark.parametrize(
    ("named", "existing", "expected"),
    [
        ([*V1][:2], V1, V1),
        (V2, [*V2, "cgroup.procs"], {".": "own", "memory.max": "64\n", "cpu.max": "25000 50000\n"}),
        (V2, [V2[0], "cgroup.procs"], {".": "own", "memory.max": "64\n"}),
        (V2, ["cgroup.procs"], {"own": "limits"}),
        (V2[:1], [*V2, "cgroup.procs"], {"own/memory.max": "64\n"}),
    ],
    ids=["v1", "v2", "no CPU controller", "no controller", "an earlier shim"],
)
def test_the_limits_are_mounted_where_programs_look(tmp_path, named, existing, expected):
    top = tmp_path / "cgroup"
    for name in existing:
        (top / name).parent.mkdir(parents=True, exist_ok=True)
        (top / name).touch()
    keys = ("memory_limit_file", "cpu_limit_file")
    capabilities = {key: str(top / name) for key, name in zip(keys, named, strict=False)}
    plain = spec("true", sandbox="pod", root=Root(str(tmp_path / "changes")))
    assert shown_limits.show(plain, capabilities, Limits(), top) == plain
    limits = Limits(memory=64, cpu_quota=25_000, cpu_period=50_000)
    shown = shown_limits.show(plain, capabilities, limits, top)
    for used in (1000, 7):
        shown_limits.show_usage(tmp_path / "changes", used)
    sources = {str(Path(b.target).relative_to(top)): Path(b.source) for b in shown.binds}
    seen = {at: each.name if each.is_dir() else each.read_text() for at, each in sources.items()}
    assert seen == expected
    assert all(bind.read_only for bind in shown.binds)
    assert shown.resources.cgroup_namespace == ("." in expected)
