"""Help and shell completion."""

import re
import shutil
import subprocess
import sys
from pathlib import Path

import click
import pytest
from click.testing import CliRunner

from podling.cli.commands import SECTIONS
from podling.cli.main import main
from podling.cli.testing.kind.program import kind


def commands(command=main, path="podling"):
    yield path, command
    if isinstance(command, click.Group):
        context = click.Context(command)
        for name in command.list_commands(context):
            yield from commands(command.get_command(context, name), f"{path} {name}")


def test_every_command_and_option_has_help():
    without = [path for path, command in commands() if not command.help]
    without += [
        f"{path} {option.opts[0]}"
        for path, command in commands()
        for option in command.params
        if isinstance(option, click.Option) and not option.hidden and not option.help
    ]
    assert not without


def test_no_summary_is_cut_off_on_a_terminal_of_80_columns(monkeypatch):
    monkeypatch.setenv("COLUMNS", "80")
    cut_off = [
        f"{path}: {line}"
        for path, command in [*commands(), *commands(kind, "kind")]
        for line in command.get_help(click.Context(command, **main.context_settings)).splitlines()
        if isinstance(command, click.Group) and re.fullmatch(r"  \w.*\.\.\.", line)
    ]
    assert not cut_off


def test_the_top_help_begins_with_what_a_cluster_is_for():
    opening = " ".join(CliRunner().invoke(main, ["--help"]).output.partition(":\n")[0].split())
    for words in ("podling chaos drill", "podling chaos kill", "Raft leader", "gRPC", "pytest"):
        assert words in opening


def test_the_top_help_has_the_first_sentence_of_each_command():
    listed = {name: text for section in SECTIONS.values() for name, text in section.items()}
    assert listed == {name: main.load(name).get_short_help_str(200) for name in listed}


@pytest.mark.parametrize(
    ("words", "unused"),
    [
        ("--help", ["podling.cli.running", "podling.kube", "podling.cluster"]),
        ("project list", ["podling.deploy.packing", "podling.diagnosis.diagnose"]),
        ("status", ["podling.operate.machines.diagnosis", "aiohttp"]),
    ],
)
def test_a_quick_command_does_not_import_what_it_does_not_use(words, unused, tmp_path):
    command = [sys.executable, "-X", "importtime", "-m", "podling", "--dir", tmp_path]
    done = subprocess.run([*command, *words.split()], capture_output=True, text=True, check=False)
    assert done.returncode == (words != "--help"), done.stderr  # There is no cluster.
    imported = re.findall(r"^import time:.*\| +(\S+)$", done.stderr, re.MULTILINE)
    assert "click" in imported
    assert not {*unused} & {*imported}


def test_the_first_screen_has_the_everyday_commands_and_components_come_later():
    lines = CliRunner().invoke(main, ["--help"], terminal_width=78).output.splitlines()
    first, rest = ({line.split()[0] for line in part if line} for part in (lines[:24], lines[24:]))
    assert {"up", "deploy", "kubectl", "status", "ui", "logs", "down", "image", "doctor"} <= first
    assert {"server", "node", "store", "apiserver", "kubelet", "runtime", "--dir"} <= rest


@pytest.mark.parametrize(
    ("typed", "meant", "is_kinds"),
    [
        ("apply", "podling kubectl apply", False),
        ("ps", "podling kubectl get pods", False),
        ("help", "podling --help", False),
        ("version", "podling --version", False),
        ("start", "podling up", False),
        ("create", "podling up", True),
    ],
)
def test_a_command_of_another_tool_leads_to_the_right_one(typed, meant, is_kinds):
    result = CliRunner().invoke(main, [typed, "something"])
    assert result.exit_code == 2
    assert meant in result.output
    assert ("podling kind" in result.output) == is_kinds


def test_help_that_is_about_backups_says_what_happens_to_volumes():
    helps = {path: " ".join(command.help.split()) for path, command in commands()}
    assert "cannot be saved, the rest is" in helps["podling backup"]
    assert "volumes, which a snapshot lacks" in helps["podling snapshot"]
    assert [path for path, text in helps.items() if "podling backup" in text] == [
        "podling snapshot"
    ]


def listed_options(*arguments):
    result = CliRunner().invoke(main, arguments)
    assert result.exit_code == 0
    options = result.output.partition("options:")[2]
    # click keeps the help option of a command's first context, which may not have had `-h`.
    return set(re.findall(r"^  (--[\w-]+)", options, re.MULTILINE)) - {"--help"}


def test_up_shows_a_dozen_options_and_all_on_request():
    options = dict(commands())["podling up"].params
    assert listed_options("up", "--help-all") == {each.opts[0] for each in options}
    brief = listed_options("up", "--help")
    assert {"--nodes", "--strict", "--dir", "--help-all"} < brief
    assert len(brief - {"--help-all"}) == 12


def completions(line, **environment):
    words = line.split(" ")
    environment |= {"_PODLING_COMPLETE": "bash_complete", "COMP_WORDS": line}
    environment["COMP_CWORD"] = str(len(words) - 1)
    output = CliRunner().invoke(main, prog_name="podling", env=environment).output
    return [each.removeprefix("plain,") for each in output.split()]


def test_commands_flags_and_choices_are_completed():
    assert completions("podling do") == ["down", "doctor"]
    assert completions("podling up --max-") == ["--max-nodes", "--max-pods"]
    assert completions("podling up --timings up") == ["upstream"]
    assert completions("podling image a") == []  # `add` is an old, hidden spelling.


def test_names_are_completed_from_the_chosen_cluster(tmp_path):
    (tmp_path / "logs").mkdir()
    (tmp_path / "logs" / "node-7.log").touch()
    assert completions("podling logs no", PODLING_DIR=str(tmp_path)) == ["node-7"]
    assert completions(f"podling logs --dir {tmp_path} no") == ["node-7"]
    assert completions(f"podling --dir {tmp_path} chaos kill le") == []  # There is no cluster.


@pytest.mark.release
@pytest.mark.e2e
@pytest.mark.skipif(not shutil.which("bash"), reason="needs bash")
def test_bash_completes_with_the_printed_script():
    script = """
        eval "$(podling completion bash)"
        COMP_WORDS=(podling stat) COMP_CWORD=1
        _podling_completion podling
        echo "${COMPREPLY[@]}"
    """
    path = f"{Path(sys.executable).parent}:/usr/bin:/bin"
    done = subprocess.run(
        ["bash", "-c", script], env={"PATH": path}, capture_output=True, check=True
    )
    assert done.stdout == b"status\n"


def test_a_mistyped_command_leads_to_the_right_one():
    assert "Did you mean: status" in CliRunner().invoke(main, ["stauts"]).output
