"""Every module of each release can still be imported by its old path, also an internal one."""

import importlib
import subprocess
import sys
from types import SimpleNamespace

import pytest

from podling.compat.import_hook import RESTORED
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


ASKING_FOR_OLD_NAMES = """
import podling.aiokit.ids, podling.aiokit.relay.tcp, podling.kube.client, podling.kube.kinds
import podling.proxy.http_core.tcp
podling.aiokit.ids.system_dice, podling.aiokit.relay.tcp.dial, podling.kube.errors.NotFound
podling.kube.client.Client, podling.kube.kinds.ALL_VERBS, podling.kube.kinds.POD.short_names
podling.proxy.http_core.tcp.half_close
"""


def run_python(source):
    done = subprocess.run([sys.executable, "-c", source], capture_output=True, text=True)
    assert done.returncode == 0, done.stderr


@pytest.mark.ci
@pytest.mark.parametrize("first", [*sorted(RESTORED), "podling.compat.old_names"])
def test_old_names_resolve_whichever_module_is_imported_first(first):
    run_python(f"import {first}{ASKING_FOR_OLD_NAMES}")


@pytest.mark.ci
def test_old_names_resolve_if_pytest_puts_its_import_hook_first():
    run_python(
        "import importlib.machinery, sys, podling\n"
        "sys.meta_path.insert(0, importlib.machinery.PathFinder)\n"
        f"import podling.pytest_plugin{ASKING_FOR_OLD_NAMES}"
    )


@pytest.mark.parametrize("name", sorted(RESTORED))
def test_a_module_with_old_names_keeps_its_own_loader(name):
    module = importlib.import_module(name)
    assert module.__loader__ is module.__spec__.loader
    assert not type(module.__loader__).__module__.startswith("podling.")


@pytest.mark.ci
def test_old_names_resolve_in_a_second_run_of_pytest_in_one_process(tmp_path):
    (tmp_path / "test_nothing.py").write_text("def test_nothing(): pass")
    (tmp_path / "test_old_names.py").write_text(
        # pytest does this by itself for every package of a plugin that is installed from a wheel.
        f"import pytest; pytest.register_assert_rewrite('podling'){ASKING_FOR_OLD_NAMES}"
        "def test_nothing(): pass"
    )
    run_python(
        "import os, sys, pytest\n"
        f"os.chdir({str(tmp_path)!r})\n"
        "sys.dont_write_bytecode, sys.stdout = True, sys.stderr\n"
        "assert pytest.main(['test_nothing.py']) == 0\n"
        "assert pytest.main(['test_old_names.py']) == 0"
    )
