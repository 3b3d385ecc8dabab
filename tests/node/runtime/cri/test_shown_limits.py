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
    "memory/own/memory.max_usage_in_bytes": "64\n",
    "memory/memory.memsw.usage_in_bytes": "7\n",
    "memory/own/memory.memsw.usage_in_bytes": "7\n",
    "memory/own/memory.memsw.limit_in_bytes": "64\n",
    "cpu,cpuacct/own/cpu.cfs_period_us": "100000\n",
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


@pytest.mark.parametrize(
    ("limit", "node", "expected"),
    [
        (
            "memory/memory.limit_in_bytes",
            "total_rss 9000\nhierarchical_memory_limit 99999\ntotal_inactive_file 8000\n",
            {"total_rss": 70, "hierarchical_memory_limit": 500, "total_inactive_file": 0},
        ),
        ("own/memory.max", "anon 9000\ninactive_file 8000\n", {"anon": 70, "inactive_file": 0}),
    ],
    ids=["v1", "v2"],
)
def test_the_statistics_agree_with_the_usage_and_a_resized_limit(tmp_path, limit, node, expected):
    top, changes = tmp_path / "cgroup", tmp_path / "changes"
    (top / limit).parent.mkdir(parents=True)
    (top / limit).touch()
    (top / limit).with_name("memory.stat").write_text(node)
    plain = spec("true", sandbox="pod", root=Root(str(changes)))
    shown = shown_limits.show(
        plain, {"memory_limit_file": str(top / limit)}, Limits(memory=900), top
    )
    (stat,) = (Path(b.source) for b in shown.binds if b.target.endswith("memory.stat"))
    size = stat.stat().st_size
    shown_limits.show_usage(changes, 70)
    assert stat.stat().st_size == size
    shown_limits.update(changes, Limits(memory=500))
    rows = map(str.split, stat.read_text().splitlines())
    assert {key: int(value) for key, value in rows} == expected
