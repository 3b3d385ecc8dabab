from prometheus_client import Counter

from podling.controlplane.apiserver.audit.log_file import LogFile, LogFileConfig
from tests.special_files import every_kind, special


def test_the_file_is_rotated_and_the_oldest_ones_are_removed(tmp_path):
    config = LogFileConfig(tmp_path / "audit.log", bytes_max=8, older_max=2)
    for first in (0, 5):  # A restarted server goes on where it was.
        file = LogFile(config, lambda: 86400.0 + first, Counter("lost", "", registry=None))  # noqa: B023
        for number in range(first, first + 5):
            assert file.write(b"{%d}\n" % number)
        file.close()
    paths = sorted(tmp_path.iterdir())
    assert [path.read_text() for path in paths] == ["{4}\n{5}\n", "{6}\n{7}\n", "{8}\n{9}\n"]
    assert paths[0].name == "audit-1970-01-02T00-00-05.000.log"
    assert {path.stat().st_mode & 0o777 for path in paths} == {0o600}


@every_kind
def test_rotation_leaves_a_special_file_as_it_is(tmp_path, kind):
    with special(kind, tmp_path, b"{4}\n") as path:
        lost = Counter("lost", "", registry=None)
        file = LogFile(LogFileConfig(path, bytes_max=8), lambda: 0.0, lost)
        assert all(file.write(b"{%d}\n" % number) for number in range(5))
        file.close()
