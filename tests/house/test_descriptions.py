"""What a package index, the README and the changelog say about a release."""

import re
import shutil
import subprocess
import tomllib
from pathlib import Path

ROOT = Path(__file__).parents[2]


def test_the_description_of_the_package_needs_no_checkout():
    description = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["readme"]["text"]
    assert "podling up" in description
    assert not re.findall(r"\]\((?!https://).*?\)", description), "these links would be dead"
    assert not re.findall(r"not on PyPI|scripts/\w+|examples/\w+", description)


def test_the_readme_compares_services_by_the_figures_of_the_performance_page():
    rows = re.findall(r"(?m)^.*\| kube-proxy: .*$", (ROOT / "README.md").read_text())
    page = (ROOT / "docs/reference/performance.md").read_text()
    assert rows
    assert not [row for row in rows if f"{row.replace('kube-proxy: ', '')} kube-proxy" not in page]


def test_the_first_screen_of_the_readme_has_the_commands_a_picture_and_the_main_limits():
    screen = "\n".join((ROOT / "README.md").read_text().splitlines()[:25])
    wanted = ["git clone", "scripts/up", "scripts/test", "![", "alpha", "no real images"]
    assert [each for each in wanted if each not in screen] == []


def test_a_release_is_refused_until_the_changelog_has_its_version(tmp_path):
    for name in "scripts/build_release", "podling/version.py":
        (tmp_path / name).parent.mkdir()
        shutil.copy(ROOT / name, tmp_path / name)
    (tmp_path / "CHANGELOG.md").write_text("# Changelog\n\n## Unreleased\n")
    for command in "init", "add .", "-c user.name=a -c user.email=a@b commit -m first":
        git = ["git", "-c", "commit.gpgsign=false", *command.split()]
        subprocess.run(git, cwd=tmp_path, check=True, capture_output=True)

    script = ["bash", tmp_path / "scripts/build_release"]
    done = subprocess.run(script, capture_output=True, text=True)

    assert done.returncode == 1
    assert "'## 0.2.2 (" in done.stderr, "the commit that names the section will be the second"
