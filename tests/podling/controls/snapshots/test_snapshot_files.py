"""The files of snapshots."""

from pathlib import Path

import pytest

from podling.controls.snapshots.snapshot_files import SnapshotFiles
from podling.kube.objects.errors import ApiError

FORMATS = Path(__file__).parents[3] / "releases" / "formats"
OBJECTS = {b"/registry/namespaces/default": b'{"kind":"Namespace"}'}


def test_version_1_opens():
    assert SnapshotFiles(FORMATS, b"secret")["objects-1"] == OBJECTS


def test_the_snapshot_of_another_cluster_is_refused():
    with pytest.raises(ApiError, match="belongs to another cluster"):
        SnapshotFiles(FORMATS, b"other")["objects-1"]


@pytest.mark.parametrize(
    ("content", "error"),
    [(b"podling snapshot 2\n", "version"), (b"podling snapshot 1\nx", "damaged")],
)
def test_a_newer_or_truncated_file_is_refused(tmp_path, content, error):
    (tmp_path / "a.snapshot").write_bytes(content)
    with pytest.raises(ApiError, match=error):
        SnapshotFiles(tmp_path, b"secret")["a"]
