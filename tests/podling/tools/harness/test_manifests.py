"""A manifest that cannot be read is refused with its name and the cause."""

import pytest

from podling.tools.harness import manifests


def test_a_huge_file_is_refused(tmp_path):
    with (tmp_path / "huge").open("wb") as file:
        file.truncate(129 << 20)
    with pytest.raises(manifests.ManifestError, match="huge is larger than 128 MiB"):
        manifests.read(tmp_path / "huge")
