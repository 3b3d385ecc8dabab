"""Every module of each release can still be imported by its old path, also an internal one."""

import importlib
from types import SimpleNamespace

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


def test_the_grpc_frontend_keeps_the_names_of_its_reports_and_peers():
    from podling.controlplane.apiserver.frontends.grpc.objects import address_of_peer, user_of_peer
    from podling.controlplane.apiserver.frontends.grpc.server import ClusterReport

    context = SimpleNamespace(auth_context=dict, peer=lambda: "ipv4:10.0.0.1:4321")
    assert user_of_peer(context).name == "system:anonymous"
    assert address_of_peer(context) == "10.0.0.1"
    assert ClusterReport("a", "b", ()).leader == "b"
