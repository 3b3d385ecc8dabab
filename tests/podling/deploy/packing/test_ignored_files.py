"""Which changed files count as edits."""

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
def test_gitignore_applies_wherever_the_repository_is(tmp_path, repository):
    (tmp_path / "shop").mkdir()
    script = rf"{repository}; printf '*.log\n!keep.log\nbuild/\n' >.gitignore"
    assert kept(tmp_path / "shop", script, "app.py a.log keep.log build/x") == "app.py keep.log"


def test_a_tracked_file_is_not_ignored(tmp_path):
    script = "git init; touch a.log; git add a.log; echo '*.log' >.git/info/exclude"
    assert kept(tmp_path, script, "a.log b.log") == "a.log"


def test_an_inner_repository_has_its_own_rules_unless_it_is_ignored(tmp_path):
    script = "git init; git init lib; git init old; echo old >.gitignore; echo a >lib/.gitignore"
    assert kept(tmp_path, script, "a lib/a lib/b old/b") == "a lib/b"
