"""The record of an unfinished change of size."""

import shutil
from pathlib import Path

import pytest

from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.cluster.state import sizes
from podling.cluster.state.sizes import Size
from tests import releases


@pytest.fixture
def layout(tmp_path):
    (tmp_path / "run").mkdir()
    return Layout(tmp_path)


def test_the_first_format_is_read(layout):
    shutil.copy(Path(releases.__file__).parent / "formats/resize.1.json", layout.root / "run")
    assert sizes.unfinished(layout) == Size(5, 2)
    sizes.end(layout)
    assert sizes.unfinished(layout) is None


@pytest.mark.parametrize(
    "text", ["", "[]", '{"replicas": 0, "nodes": 1}', '{"replicas": 1, "nodes": -1}']
)
def test_a_damaged_record_is_never_followed(layout, text):
    layout.resize.write_text(text)
    with pytest.raises(LauncherError, match="remove it"):
        sizes.unfinished(layout)
