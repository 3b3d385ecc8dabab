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
    [
        ("$ false", "exited with 1"),
        ("$ echo version 1\nversion 2", "did not print"),
        ("$ echo Finding 1: a bug\nFinding 1: a bug", "exited with 0"),
        ("$ echo Error: a bug\nError: a bug", "exited with 0"),
    ],
)
def test_a_guide_that_is_wrong_fails(tmp_path, block, problem):
    with pytest.raises(AssertionError, match=problem):
        Reader(tmp_path, os.environ).follow(f"```console\n{block}\n```\n")


def test_only_what_differs_between_runs_is_ignored():
    shown = "web-6d4cf56db6-x7k2p   1/1   Running   3s   10.72.0.2   node-1"
    assert not missing_lines(shown, "web-b8c9d4f7-q2w4z 1/1 Running 1m2s 127.9.1.7 node-3")
    assert not missing_lines("web... Running ...", shown)
    assert missing_lines(shown, shown.replace("1/1", "0/1")) == [shown]


def test_one_healthy_pod_does_not_stand_for_two():
    shown = "web-x7k2p 1/1 Running\nweb-q9w4z 1/1 Running"
    assert not missing_lines(shown, shown)
    assert missing_lines(shown, "web-x7k2p 1/1 Running\nweb-q9w4z 0/1 Error")


def test_only_a_starved_machine_excuses_a_verdict_other_than_passed():
    shown = "passed; repeat with: --seed 1"
    verdict = "no violation, but 1 of 2 faults were not judged; repeat with: --seed 1"
    starved = "not judged: cut: a write was late, but the machine starved: a process waited\n"
    assert not missing_lines(shown, shown)
    assert not missing_lines(shown, starved + verdict)
    assert missing_lines(shown, verdict)
    assert missing_lines(shown, f"{starved}not judged: cut: it hit nothing\n{verdict}")
    assert missing_lines(shown, f"{starved}FAILED; repeat with: --seed 1")


@pytest.mark.parametrize("line", ["Finding 1: a bug", "Error: a bug"])
def test_a_command_that_shows_a_finding_or_an_error_exits_with_1(tmp_path, line):
    block = f"$ echo {line}; exit 1\n{line}"
    Reader(tmp_path, os.environ).follow(f"```console\n{block}\n```\n")


@pytest.mark.parametrize(
    ("shown", "same", "different"),
    [
        (
            "replica-1   leader   2   241   241   10603   10557",
            "replica-3   leader   3   98    97    512     498",
            "replica-1   follower 2   241   241   10603   10557",
        ),
        ("3 passed in 9.10s", "3 passed in 67.54s (0:01:07)", "2 passed in 9.10s"),
        (
            "Timeline: /tmp/podling-drill-5ynarkz7/Drills-in-shop-d6417b62.html",
            "Timeline: /var/tmp/podling-drill-a_1/Drills-in-shop-00ff00ff.html",
            "Timeline: none",
        ),
    ],
)
def test_real_output_matches_that_of_another_run(shown, same, different):
    assert not missing_lines(shown, same)
    assert missing_lines(shown, different) == [shown]
