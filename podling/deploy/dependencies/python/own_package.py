"""Tells whether a project is itself a package, and which commands that has."""

import re
from pathlib import Path
from typing import Any, Final

from podling.deploy.dependencies.python import project_files
from podling.deploy.dependencies.python.project_files import PYPROJECT

_ENTRY_POINT: Final = re.compile(r"""(?m)(?:^\s+|["'])([-\w.]+) *= *[\w.]+:[\w.]+""")
_POETRY_CORE: Final = """
[build-system]
requires = ["poetry-core"]
build-backend = "poetry.core.masonry.api"
"""


class OwnPackage:
    """The package that a project's pyproject.toml, setup.py or setup.cfg describes."""

    def __init__(self, directory: Path, settings: dict[str, Any]) -> None:
        self._settings = settings
        project, tools = settings.get("project", {}), settings.get("tool", {})
        self._poetry = poetry = tools.get("poetry", {})
        setup = _setup(directory)
        self.scripts = {*project.get("scripts", ()), *poetry.get("scripts", ())}
        self.scripts.update(_ENTRY_POINT.findall("\n".join(setup.values())))
        is_declared = "build-system" in settings or bool(poetry or setup)
        self.exists = bool(
            tools.get("uv", {}).get("package", is_declared)
            and (project or poetry.get("name") or setup)
            and poetry.get("package-mode", True)
            and tools.get("pdm", {}).get("distribution", True)
        )
        is_elsewhere = (
            (directory / "src").is_dir()
            or any("from" in each for each in poetry.get("packages", ()))
            or any(re.search(r"\b(scripts|package_dir)\s*=", each) for each in setup.values())
        )
        self.needs_installing = self.exists and bool(self.scripts or is_elsewhere)
        """Whether it has commands, or modules that Python would not find in the working directory.
        """
        is_wanted = self.needs_installing or any("install_requires" in it for it in setup.values())
        self.setup_file = next(iter(setup), "") if is_wanted else ""
        """The file of setuptools, if it has anything to install, or ""."""

    def make_buildable(self, copy: Path) -> None:
        """Name Poetry's backend in the project's copy, as Poetry installs its packages whatever
        the file says.
        """
        backend = self._settings.get("build-system", {}).get("build-backend", "poetry.masonry.api")
        if self._poetry and backend == "poetry.masonry.api" and not (copy / "setup.py").exists():
            text = project_files.text(copy / PYPROJECT).replace("[build-system]", "[tool.replaced]")
            (copy / PYPROJECT).write_text(text + _POETRY_CORE, encoding="utf-8")


def _setup(directory: Path) -> dict[str, str]:
    """Return the texts of setup.py and setup.cfg, unless they serve something else."""
    signs = {"setup.py": r"(import|from) +(setuptools|distutils)", "setup.cfg": r"(?m)^\[options"}
    paths = (directory / name for name in signs)
    texts = {it.name: it.read_text("utf-8", errors="replace") for it in paths if it.is_file()}
    return {name: text for name, text in texts.items() if re.search(signs[name], text)}
