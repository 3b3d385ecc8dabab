"""What the commands of a project print about a failure."""

import click
import pytest

from podling.cli.shared import releases
from podling.deploy.rollouts.failure import DeployFailed


def test_the_log_of_a_failed_pod_is_printed_before_the_notes(capsys):
    failure = DeployFailed("migrate has failed")
    failure.log, failure.notes = ["no such table"], ["it runs on a stand-in"]
    with pytest.raises(click.ClickException), releases.reported():
        raise failure
    assert "  | no such table\n\nnote: it runs on a stand-in\n" in capsys.readouterr().err
