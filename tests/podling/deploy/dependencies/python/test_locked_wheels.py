"""The wheels that a lock lists decide among the cluster's Pythons."""

import pytest

from podling.cluster.platforms import Platform
from podling.deploy.dependencies.python.project import PythonProject
from tests.podling.deploy.packing.made_projects import write

PLATFORM = Platform("linux/amd64", "", ("python3.14", "python3.11", "python3.13", "python3.15"))


@pytest.mark.parametrize(
    ("wheel", "base", "order"),
    [
        ("py3-none-any", "", [14, 13, 11, 15]),
        ("cp39-abi3-manylinux2014_x86_64", "", [14, 13, 11, 15]),
        ("cp311-cp311-manylinux2014_x86_64", "", [11, 14, 13, 15]),
        ("cp311-cp311-win_amd64", "", [14, 13, 11, 15]),
        ("cp311-cp311-manylinux2014_x86_64", "python:3.13", [13, 11, 14, 15]),
    ],
)
def test_a_python_that_needs_no_compiler_comes_first(tmp_path, wheel, base, order):
    lock = f'[[package]]\nname = "a"\nfiles = [{{file = "a-1.0-{wheel}.whl"}}]'
    project = PythonProject(write(tmp_path, {"poetry.lock": lock}))
    assert project.pythons(PLATFORM, base) == [f"python3.{each}" for each in order]
