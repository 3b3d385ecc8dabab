"""Which processes an upgrade has left with old code."""

import contextlib
import json
import os

import pytest

from podling.cluster.errors import ClusterError
from podling.kube.objects.errors import ApiError
from podling.launcher import outdated
from podling.launcher.forking import process_lock, running_code
from podling.launcher.outdated import Outdated
from podling.version import PREVIOUS_RELEASE
from tests.podling.launcher.stand_ins import EARLIER

VERSION = running_code.installed().version
PROTOCOL = running_code.installed().shim_protocol


@pytest.fixture
def run(served):
    """Have this process play one of the cluster's, with the installed code or another."""
    with contextlib.ExitStack() as locks:

        def run(name, version=VERSION, protocol=PROTOCOL):
            locks.enter_context(os.fdopen(process_lock.hold(served.layout.lock(name))))
            running_code.reserve(served.layout, name)
            running_code.record(served.layout, name, os.getpid())
            served.layout.version(name).write_text(f"{os.getpid()} {version} {protocol}")

        yield run


def find(served):
    return outdated.find(served.layout, served.cluster)


def test_an_old_shim_is_kept_for_its_pods_as_long_as_the_kubelet_can_talk_to_it(served, run):
    run("replica-1-store")
    run("node-1-shim", EARLIER)
    assert find(served) == Outdated(kept_shims=("node-1-shim",)) and not find(served)
    run("replica-1", EARLIER)
    old = find(served)
    assert old == Outdated(EARLIER, ("replica-1",), ("node-1-shim",)) and not old.restarts_pods
    assert old.code == f"Podling {EARLIER}"


def refusal(served):
    with pytest.raises(ClusterError) as raised:
        outdated.refuse_too_old(find(served), served.cluster)
    return str(raised.value)


def test_the_remedy_for_what_is_older_than_the_previous_release(served, run):
    run("replica-1-store", PREVIOUS_RELEASE)
    outdated.refuse_too_old(find(served), served.cluster)
    served.layout.version("replica-1-store").write_text("")  # It is starting.
    outdated.refuse_too_old(find(served), served.cluster)
    run("node-1-shim", "0.2.2754")
    assert refusal(served).endswith("podling down; podling up")
    served.join()
    assert refusal(served).endswith("podling down; podling up")
    run("replica-1", "0.2.3136")
    assert "on every machine" in refusal(served)


@pytest.mark.parametrize("version", ["0.2.3136", "0.2.0+gabc"])
def test_a_shim_that_is_not_known_to_be_too_old_is_kept(served, run, version):
    run("node-1-shim", version)
    assert find(served) == Outdated(kept_shims=("node-1-shim",))


def test_nothing_is_restarted_by_a_command_that_is_older_than_the_cluster(served, run):
    run("replica-1-store", EARLIER)
    run("replica-1", "99.0.0")
    assert find(served) == Outdated(newer="99.0.0")


@pytest.mark.parametrize("file", ["absent", "cluster.yaml"])
def test_a_replaced_environment_spares_shims_and_in_memory_clusters(served, run, file):
    for name in ("replica-1", "node-1-shim"):
        run(name)
        files = {os.getpid(): {str(served.layout.root / file): 1}}
        served.layout.version(name).with_suffix(".python").write_text(json.dumps(files))
    old = find(served)
    assert old == Outdated(VERSION, ("replica-1",))
    assert old.code.endswith("from a replaced Python environment")
    served.change(in_memory=True)
    assert not find(served)


def test_only_an_unknown_path_is_blamed_on_old_code(served, run):
    def explain(code):
        return outdated.explain(
            served.layout, ApiError.from_status({"code": code, "message": "no"})
        )

    assert "podling" not in explain(404)
    run("replica-1", EARLIER)
    assert "podling" not in explain(403)
    assert explain(404).endswith("podling up")
    served.join()
    assert explain(405).endswith("podling upgrade")
