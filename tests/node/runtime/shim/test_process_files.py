"""The shim's files, as a power cut leaves them."""

import pytest

from podling.node.runtime.shim.process_files import ProcessFiles


@pytest.mark.parametrize("left", [b"", bytes(80), b'{"a": "'.ljust(4096, b"x")], ids=len)
def test_a_file_that_lacks_blocks_counts_as_absent(tmp_path, left):
    files = ProcessFiles(tmp_path)
    files.prepare()
    for name in ("shim.json", "cgroup.json", "processes/c1.json"):
        (tmp_path / name).write_bytes(left)
    assert (files.load_identity(), files.load_cgroup(), files.load()) == (None, {}, [])
