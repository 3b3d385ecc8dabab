"""The file that holds how far a cluster's time is ahead."""

import shutil
from pathlib import Path

import pytest

from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.cluster.state import clock_file

FORMAT_1 = Path(__file__).parents[3] / "releases" / "formats" / "clock-1.json"


def test_format_1_is_read(tmp_path: Path) -> None:
    shutil.copy(FORMAT_1, tmp_path / "clock.json")
    assert clock_file.load(Layout(tmp_path)) == 25 * 3600


@pytest.mark.parametrize(
    ("content", "text"),
    [
        ('{"version": 2}', "newer release"),
        ('{"version": 1, "offsetSeconds": -1}', "damaged"),
        ("[]", "damaged"),
        ("", "damaged"),
    ],
)
def test_a_file_that_is_not_understood_is_refused(tmp_path: Path, content: str, text: str) -> None:
    (tmp_path / "clock.json").write_text(content)
    with pytest.raises(LauncherError, match=text):
        clock_file.load(Layout(tmp_path))


def test_a_clock_follows_the_file_but_never_goes_back(tmp_path: Path) -> None:
    layout = Layout(tmp_path)
    clock = clock_file.FileClock(layout, lambda: 1000.0)
    seen = [clock()]
    for offset in (5.0, 60.0, 1.0):
        clock_file.save(layout, offset)
        seen.append(clock())
    assert seen == [1000, 1005, 1060, 1060]
