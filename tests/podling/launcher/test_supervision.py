"""The unit that `podling install` writes, judged by systemd."""

import shutil
import subprocess
from pathlib import Path

import pytest

from podling.launcher import supervision
from podling.launcher.layout import Layout


@pytest.mark.skipif(not shutil.which("systemd-analyze"), reason="there is no systemd-analyze")
@pytest.mark.parametrize("user", [False, True])
def test_systemd_accepts_the_unit_whatever_the_folder_is_called(tmp_path: Path, user: bool) -> None:
    unit = tmp_path / "podling.service"
    unit.write_text(supervision.unit(Layout(Path('/srv/100%z "odd')), user=user))
    done = subprocess.run(["systemd-analyze", "verify", unit], capture_output=True, check=False)
    assert b"podling.service" not in done.stdout + done.stderr
