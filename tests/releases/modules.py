"""Writes and reads a release's `modules.txt`, which has a line for each package and its modules."""

import subprocess
from collections import defaultdict
from pathlib import Path, PurePosixPath

ROOT = Path(__file__).resolve().parents[2]
DIRECTORIES = ("aiokit", "controlplane", "kube", "node", "podling", "proxy")


def listing(commit: str) -> str:
    command = ["git", "ls-tree", "-r", "--name-only", commit, *DIRECTORIES]
    packages = defaultdict(list)
    for name in subprocess.check_output(command, cwd=ROOT, text=True).split():
        file = PurePosixPath("podling", name.removeprefix("podling/"))
        if file.suffix == ".py":
            packages[".".join(file.parent.parts)].append(file.stem)
    return "".join(f"{package} {' '.join(stems)}\n" for package, stems in sorted(packages.items()))


def recorded(release: Path) -> list[str]:
    """Return the import path of each package and module of the release in that directory."""
    paths = []
    for line in (release / "modules.txt").read_text().splitlines():
        package, *stems = line.split()
        paths += [f"{package}.{stem}".removesuffix(".__init__") for stem in stems]
    return paths
