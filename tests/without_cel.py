"""A real virtual environment with all of this one's packages except the CEL library."""

import sys
import sysconfig
import venv
from pathlib import Path


def install(folder: Path) -> Path:
    """Make the environment, and return its program `podling`."""
    venv.create(folder, symlinks=True)
    packages = Path(sysconfig.get_path("purelib"))
    for each in packages.iterdir():
        if not each.name.startswith("cel_expr_python"):
            (folder / packages.relative_to(sys.prefix) / each.name).symlink_to(each)
    program = folder / "bin/podling"
    program.write_text(f"#!{folder}/bin/python\nfrom podling.cli.entry import main\nmain()\n")
    program.chmod(0o755)
    return program
