"""`scripts/check_release`, in a repository whose parts take no time, and the real list of parts."""

import re
import shutil
import subprocess
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
PARTS = (ROOT / "scripts/release_parts").read_text()


class Checkout:
    def __init__(self, root):
        self.root = root
        (root / "scripts").mkdir()
        (root / "scripts/environment").touch()
        shutil.copy(ROOT / "scripts/check_release", root / "scripts")

    def commit(self, **parts):
        lines = [f"{name} {command}\n" for name, command in parts.items()]
        (self.root / "scripts/release_parts").write_text("".join(lines))
        for command in "init", "add scripts", "-c user.name=a -c user.email=a@b commit -m parts":
            git = ["git", "-c", "commit.gpgsign=false", *command.split()]
            subprocess.run(git, cwd=self.root, check=True, capture_output=True)

    def check(self, *arguments):
        """Return the exit status and the parts that ran, and keep the output in `printed`."""
        command = ["bash", self.root / "scripts/check_release", *arguments]
        done = subprocess.run(command, capture_output=True, text=True, start_new_session=True)
        self.printed = re.sub(" +", " ", done.stdout + done.stderr)
        return done.returncode, re.findall(r"running (\w+),", done.stdout)


@pytest.fixture
def checkout(tmp_path):
    return Checkout(tmp_path)


def test_a_fix_is_checked_and_the_first_result_stays(checkout):
    checkout.commit(bad="false", good="echo '== 2 passed, 1 xfailed, 7 deselected in 0.1s =='")
    assert checkout.check() == (1, ["bad", "good"])
    assert " 2 passed, 1 xfailed\n" in checkout.printed
    assert checkout.check() == (1, [])
    (checkout.root / "scripts/fix").touch()
    checkout.commit(bad="test -e scripts/fix", good="true")
    assert checkout.check("b*") == (0, ["bad"])
    assert checkout.check("--table") == (0, [])
    assert "bad failed passed" in checkout.printed
    assert "2 passed (1 of them on another commit), 0 failed, 0 not run" in checkout.printed


def test_neither_a_second_try_nor_skipped_tests_pass(checkout):
    checkout.commit(once="! mkdir tried", skips="echo '== 3 skipped in 0.1s =='")
    checkout.check()
    assert checkout.check("once") == (1, ["once"])
    assert checkout.check() == (1, ["skips"])
    assert "once failed flaky" in checkout.printed
    assert "1 failed, 1 not run" in checkout.printed
    assert not (checkout.root / "tried").exists()


def test_a_part_with_a_skipped_test_passes_only_if_the_skip_is_by_design(checkout):
    skips = "echo '== 5 passed, 2 skipped in 0.1s =='"
    checkout.commit(
        lacking=f"{skips}; echo '== 9 passed in 0.1s =='",
        half=f"echo 1 of the skips are by design; {skips}",
        designed=f"echo 2 of the skips are by design; {skips}",
        confined=f"MAY_SKIP=1 {skips}",
    )
    assert checkout.check()[0] == 1
    assert (
        "2 passed (0 of them on another commit), 0 failed, 0 not run, 2 partial" in checkout.printed
    )
    assert checkout.check() == (1, ["lacking", "half"]), "what was lacking may be installed by now"


def test_an_interrupted_run_continues(checkout):
    checkout.commit(first="true", second="! mkdir tried || kill -TERM 0", third="true")
    assert checkout.check() == (130, ["first", "second"])
    assert checkout.check() == (0, ["second", "third"])


def test_the_table_can_be_limited_to_some_parts(checkout):
    checkout.commit(bad="false", good="true")
    checkout.check()
    assert checkout.check("--table", "g*") == (0, [])
    assert "bad" not in checkout.printed


@pytest.mark.parametrize("arguments", [["--nonsense"], ["only", "nonsense"], ["--table", "no"]])
def test_a_wrong_argument_runs_nothing(checkout, arguments):
    checkout.commit(only="true")
    assert checkout.check(*arguments) == (2, [])
    assert not (checkout.root / ".cache").exists()


def test_help_prints_the_usage_and_runs_nothing(checkout):
    checkout.commit(only="true")
    assert checkout.check("--help") == (0, [])
    assert "--table only print the table" in checkout.printed


def test_every_test_file_is_in_a_part():
    patterns = " ".join(re.findall(r" (tests/\S+)", PARTS))
    named = subprocess.check_output(["bash", "-c", f"echo {patterns}"], cwd=ROOT, text=True).split()
    assert set(re.findall(r"--ignore=(\S+)", PARTS)) <= set(named)
    paths = {ROOT / name for name in (*named, "tests/twin")}
    assert all(path.exists() for path in paths)
    files = ROOT.glob("tests/**/test_*.py")
    assert not [file for file in files if paths.isdisjoint((file, *file.parents))]


def test_every_foreign_suite_is_in_a_part():
    suites = re.findall(r"(?m)^#   (\w+)  ", (ROOT / "scripts/test-foreign").read_text())
    assert set(re.findall(r"test-foreign (\w+)", PARTS)) == set(suites)
