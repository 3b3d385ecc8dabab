"""An installation of Podling as on a Mac. On a real one, nothing is taken away."""

import os
import shutil
import site
import subprocess
import sys
import venv
from pathlib import Path

import pytest


class Mac:
    """Runs programs of the installation in `folder`, with a home and a long TMPDIR of their own."""

    def __init__(self, folder, home):
        self.folder, self.home = folder, home
        self.python = folder / "bin" / "python"
        self.temporary = home / ("long-" * 20)
        self.temporary.mkdir()
        self.root = self.temporary / "cluster"
        self.environment = os.environ | {
            "HOME": str(home),
            "XDG_CACHE_HOME": str(home / "cache"),
            "TMPDIR": str(self.temporary),
            "PODLING_DIR": str(self.root),
        }

    def run(self, *command, fails=False):
        done = subprocess.run(
            command,
            cwd=self.home,
            env=self.environment,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=400,
        )
        assert bool(done.returncode) == fails, done.stdout
        return done.stdout

    def podling(self, line, fails=False):
        return self.run(self.folder / "bin" / "podling", *line.split(), fails=fails)

    def start(self, *command):
        return subprocess.Popen(
            command, cwd=self.home, env=self.environment, stdout=subprocess.PIPE, text=True
        )


@pytest.fixture(scope="session")
def installation(tmp_path_factory):
    """A virtual environment, because Podling's own processes ignore PYTHONPATH."""
    if not os.path.exists("/bin/ps"):
        pytest.skip("every Mac has /bin/ps, and this machine has not (apt install procps)")
    folder = tmp_path_factory.mktemp("mac")
    venv.create(folder, symlinks=True)
    [packages] = folder.glob("lib/*/site-packages")
    lines = [f"import site; site.addsitedir({each!r})" for each in site.getsitepackages()]
    if sys.platform == "linux":
        shutil.copy(Path(__file__).with_name("imitation.py"), packages)
        lines.append("import imitation")
    (packages / "mac.pth").write_text("\n".join(lines))
    program = folder / "bin" / "podling"
    program.write_text(f"#!{folder}/bin/python\nfrom podling.cli.entry import main\nmain()\n")
    program.chmod(0o755)
    (folder / "bin" / "kubectl").symlink_to(Path(sys.executable).with_name("kubectl"))
    return folder


@pytest.fixture
def mac(installation, tmp_path):
    made = Mac(installation, tmp_path)
    yield made
    if made.root.exists():
        made.podling("down --purge")
        assert not made.root.exists()
