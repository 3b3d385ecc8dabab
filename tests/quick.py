"""Chooses the tests of `scripts/test --quick`: fast ones that start no process."""

import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parent
LEFT_OUT = """
    docs e2e faults house machines places releases twin ui
    aiokit/concurrency/test_components.py aiokit/files/test_file_trees.py
    aiokit/monitoring/test_log_rotation.py aiokit/files/test_output_files.py
    aiokit/system/test_pidfds.py controlplane/apiserver/audit/test_log_file.py
    controlplane/apiserver/custom_resources controlplane/apiserver/frontends
    controlplane/apiserver/rest controlplane/apiserver/server_leases
    controlplane/apiserver/storage controlplane/apiserver/test_every_kind.py
    controlplane/apiserver/test_heavy_requests.py controlplane/apiserver/test_kubectl.py
    controlplane/apiserver/test_readiness.py controlplane/apiserver/test_recorded_answers.py
    controlplane/apiserver/watch_cache controlplane/controllers
    controlplane/raft/test_simulation.py controlplane/raft/exhaustive controlplane/replica
    controlplane/store/etcd controlplane/wal kube/cel/test_program.py kube/client
    kube/test_real_api_server.py kube/test_stopped_server.py kube/cel/test_admission.py node
    podling/cluster/identity/test_user_kubeconfig.py
    podling/deploy/packing/test_ignored_files.py podling/operate/volumes
    podling/deploy/packing/test_project_changes.py podling/cli/testing/test_conformance.py
    podling/cli/test_help.py podling/cluster/identity/test_docker_logins.py
    podling/programs/node podling/programs/store podling/launcher podling/programs/adapters
    podling/programs/test_imports.py podling/tools/drill/test_drill_faults.py
    podling/tools/judging/test_commands.py podling/tools/simulate proxy/recorded_view
"""
"""Directories and files whose tests start processes or take long."""
PROCESS_EVENTS = frozenset({"subprocess.Popen", "os.fork", "os.forkpty", "os.posix_spawn"})


class QuickRun:
    """A pytest plugin that leaves those out, and fails any other test that starts a process."""

    def __init__(self):
        self._left_out = {ROOT / name for name in LEFT_OUT.split()}
        self._started = []
        sys.addaudithook(self._audit)

    def _audit(self, event, arguments):
        # In a checkout, Podling asks git for its version.
        if event in PROCESS_EVENTS and arguments[:1] != ("git",):
            self._started.append(arguments[:2])

    def pytest_ignore_collect(self, collection_path):
        return collection_path in self._left_out or None

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_setup(self):
        self._started.clear()
        return (yield)

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_call(self):
        result = yield
        assert not self._started, f"it started {self._started[0]}: add its file to tests/quick.py"
        return result
