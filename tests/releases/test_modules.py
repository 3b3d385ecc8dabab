"""Every module of each release can still be imported by its old path, also an internal one."""

import importlib

import pytest

from podling.compat.moved_modules import current_path
from tests.releases import RELEASES, modules


def is_a_file(name):
    """Importing every module would take too long. `test_surface.py` imports the moved ones."""
    path = modules.ROOT.joinpath(*name.split("."))
    return path.with_suffix(".py").exists() or (path / "__init__.py").exists()


@pytest.mark.parametrize("release", RELEASES)
def test_each_module_of_a_release_leads_to_one_of_today(release):
    names = modules.recorded(RELEASES[release])
    assert len(names) > 100
    lost = [name for name in names if not is_a_file(current_path(name))]
    assert not lost, "add these to podling/compat/moved_modules.py"


def test_a_module_whose_job_has_ended_still_answers():
    inactive = importlib.import_module("podling.controlplane.apiserver.resources.inactive")
    kinds = importlib.import_module("podling.kube.kinds")
    assert inactive.warning(kinds.INGRESS) == ""
