"""Poetry's constraints on Python choose among the cluster's Pythons."""

import pytest

from podling.cluster.platforms import Platform
from podling.deploy.dependencies.python.project import PythonProject
from tests.podling.deploy.packing.made_projects import write

CLUSTER = Platform("linux/amd64", "", ("python3.14", "python3.9", "python3.11"))


@pytest.mark.parametrize(
    ("constraint", "minors"),
    [
        ("^3.10", [14, 11]),
        ("*", [14, 11, 9]),
        ("~3.11", [11]),
        ("3.9.*", [9]),
        (">=3.8 <3.12", [9, 11]),
        ("~2.7 || >= 3.9, < 3.10", [9]),
    ],
)
def test_poetry_s_constraint_limits_the_pythons(tmp_path, constraint, minors):
    write(tmp_path, {"pyproject.toml": f"[tool.poetry.dependencies]\npython = '{constraint}'"})
    assert PythonProject(tmp_path).pythons(CLUSTER) == [f"python3.{each}" for each in minors]
