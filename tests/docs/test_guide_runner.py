import os

import pytest

from tests.docs.guide_runner import Reader, missing_lines


def test_files_are_saved_and_variables_last_between_commands(tmp_path):
    Reader(tmp_path, os.environ).follow(
        "```yaml\n# chart/a.yaml\nkey: value\n```\n"
        "```sh\nfalse\n```\n"
        "```console\n$ NAME=chart/a.yaml\n$ cp $NAME \\\n    copy\n$ cat copy\nkey: value\n```\n"
    )
    assert (tmp_path / "copy").read_text() == "# chart/a.yaml\nkey: value\n"


@pytest.mark.parametrize(
    ("block", "problem"),
    [("$ false", "exited with 1"), ("$ echo version 1\nversion 2", "did not print")],
)
def test_a_guide_that_is_wrong_fails(tmp_path, block, problem):
    with pytest.raises(AssertionError, match=problem):
        Reader(tmp_path, os.environ).follow(f"```console\n{block}\n```\n")


def test_only_what_differs_between_runs_is_ignored():
    shown = "web-6d4cf56db6-x7k2p   1/1   Running   3s   10.72.0.2   node-1"
    assert not missing_lines(shown, "web-b8c9d4f7-q2w4z 1/1 Running 1m2s 127.9.1.7 node-3")
    assert not missing_lines("web... Running ...", shown)
    assert missing_lines(shown, shown.replace("1/1", "0/1")) == [shown]
