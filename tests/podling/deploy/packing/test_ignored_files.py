"""Which files of a project count as ignored by git."""

import shutil
import subprocess

import pytest

from podling.deploy.packing.ignored_files import without_ignored

pytestmark = pytest.mark.skipif(not shutil.which("git"), reason="git is not installed")


def kept(project, script, names):
    subprocess.run(["sh", "-ec", script], cwd=project, check=True, capture_output=True)
    found = without_ignored(project, [project / name for name in names.split()])
    return " ".join(sorted(str(path.relative_to(project)) for path in found))


@pytest.mark.parametrize(
    "repository", ["true", "git init", "git init ..", "git init ..; echo '*' >../.gitignore"]
)
def test_gitignore_applies_with_or_without_a_repository_in_or_above_the_project(
    tmp_path, repository
):
    (tmp_path / "shop").mkdir()
    script = rf"{repository}; printf '*.log\n!keep.log\nbuild/\n' >.gitignore"
    assert kept(tmp_path / "shop", script, "app.py a.log keep.log build/x") == "app.py keep.log"


def test_a_file_that_git_tracks_is_not_ignored_even_if_a_rule_matches_it(tmp_path):
    script = "git init; touch a.log; git add a.log; echo '*.log' >.git/info/exclude"
    assert kept(tmp_path, script, "a.log b.log") == "a.log"


def test_a_nested_repository_uses_its_own_gitignore_unless_the_outer_one_ignores_it(tmp_path):
    script = "git init; git init lib; git init old; echo old >.gitignore; echo a >lib/.gitignore"
    assert kept(tmp_path, script, "a lib/a lib/b old/b") == "a lib/b"
