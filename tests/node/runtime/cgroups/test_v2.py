"""The files of cgroup v2, which a machine with v1 cannot test with real containers."""

from podling.node.runtime.cgroups import v2
from podling.node.runtime.cgroups.values import BlockIo, Usage


def test_usage_is_in_nanoseconds_and_bytes_and_a_missing_file_counts_as_zero() -> None:
    files = {
        "cpu.stat": "usage_usec 30\nuser_usec 20\nsystem_usec 10\n",
        "memory.current": "8192\n",
        "memory.stat": "anon 4096\ninactive_file 1024\n",
        "memory.events": "max 3\noom 2\noom_kill 1\n",
        "io.stat": "8:0 rbytes=512 wbytes=1024 rios=1 wios=2 dbytes=0 dios=0\n",
    }
    assert v2.usage(lambda name: files.get(name, "")) == Usage(
        cpu=30_000,
        cpu_user=20_000,
        cpu_system=10_000,
        memory=8192,
        rss=4096,
        inactive_file=1024,
        limit_hits=3,
        oom_kills=1,
        io=(BlockIo("8:0", read_bytes=512, written_bytes=1024, reads=1, writes=2),),
    )
