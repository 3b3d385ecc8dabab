"""The stand-ins for `poetry run` and the like run what those tools would."""

import os
import subprocess
import sys

import pytest

from podling.deploy.dependencies.python import launchers

TASKS = {
    "plain": "echo 'a b'",
    "shell": {"shell": "echo $WORD | cat", "env": {"WORD": "set"}},
    "call": {"call": "builtins:print('called')"},
    "both": {"composite": ["plain", "call"]},
}


@pytest.mark.parametrize(
    ("line", "output"),
    [
        ("poetry install --no-root && poetry run echo -n a", "a"),
        ("uv run --frozen --group web -- echo a", "a"),
        ("uv run -m base64 </dev/null && echo a", "a"),
        ("pipenv run plain c", "a b c"),
        ("pdm run shell", "set"),
        ("pdm both", "a b\ncalled"),
        ("poetry run absent || echo failed", "failed"),
    ],
)
def test_a_launcher_runs_the_command_or_task(tmp_path, line, output):
    (tmp_path / "bin").mkdir()
    launchers.write(tmp_path, dict.fromkeys(launchers.TOOLS, TASKS))
    path = f"{tmp_path}/bin:{os.path.dirname(sys.executable)}:{os.defpath}"
    printed = subprocess.check_output(["sh", "-c", line], env={"PATH": path}, text=True)
    assert printed.strip() == output
