import subprocess
import sys

import click
import pytest

from scripts import generate_cli_reference


@pytest.mark.ci
def test_the_committed_reference_is_current():
    command = [sys.executable, generate_cli_reference.__file__, "--check"]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr


def test_hidden_commands_and_options_are_left_out_and_markdown_is_escaped():
    options = [
        click.Option(["--mode"], type=click.Choice(["a", "b"]), help="Use '*', <y or `<x>`."),
        click.Option(["--secret"], hidden=True),
    ]
    commands = [click.Command("shown", params=options), click.Command("secret", hidden=True)]
    page = generate_cli_reference.render(click.Group(commands=commands), "tool")
    assert "## tool shown\n" in page
    assert r"* `--mode [a|b]`: Use '\*', &lt;y or `<x>`." in page
    assert "secret" not in page


def test_an_option_is_described_once_unless_its_description_differs():
    commands = [
        click.Command(name, params=[click.Option(["--wait"], is_flag=True, help=text)])
        for name, text in (("a", "Wait for pods."), ("b", "Wait for pods."), ("c", "Wait long."))
    ]
    page = generate_cli_reference.render(click.Group(commands=commands), "tool")
    assert page.count("Wait for pods.") == 1
    assert "## tool b\n\nIt takes `--wait` as in [`a`](#tool-a).\n" in page
    assert "* `--wait`: Wait long." in page
