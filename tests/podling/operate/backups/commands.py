"""Runs the `podling` command in the test's own process."""

from pathlib import Path

from click.testing import CliRunner

from podling.cli.main import main

FORMATS = Path(__file__).parents[3] / "releases" / "formats"


def podling(layout, *arguments, fails=False):
    words = ["--dir", str(layout.root), *map(str, arguments)]
    result = CliRunner().invoke(main, words, catch_exceptions=False)
    assert bool(result.exit_code) == fails, result.output
    return result.output
