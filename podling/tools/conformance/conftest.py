"""Fixtures for all conformance tests: a client, a namespace, kubectl. KUBECONFIG names the
cluster.
"""

import fcntl
import os
import shutil
import subprocess
import uuid
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
import urllib3

from podling.kube.client import kubeconfig
from podling.tools.conformance import results
from podling.tools.conformance.client import PATIENCE, Client, StatusError, eventually


def pytest_addoption(parser: pytest.Parser) -> None:
    group = parser.getgroup("conformance")
    group.addoption("--sig", default="", help="only tests of these SIGs: apps,network")
    group.addoption("--needs", default="", help="only tests of these levels: A,C")


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "upstream(name, needs): the upstream test, and its level")
    config.addinivalue_line("markers", "serial: disturbs tests that run at the same time")
    if not config.option.collectonly and not hasattr(config, "workerinput"):
        _check_cluster()


def _check_cluster() -> None:
    """Raise UsageError, which pytest prints as one line, unless the cluster responds."""
    try:
        config = kubeconfig.load(_kubeconfig())
    except kubeconfig.KubeconfigError as error:
        raise pytest.UsageError(str(error)) from None
    if config.proxy:
        raise pytest.UsageError(f"kubeconfig {_kubeconfig()}: proxy-url is not supported here")
    try:
        version = Client(config).get("/version")
    except (urllib3.exceptions.HTTPError, StatusError) as error:
        raise pytest.UsageError(f"no cluster answers at {config.server}: {error}") from None
    print(f"testing {config.server}, Kubernetes {version['gitVersion']}")  # noqa: T201


def _kubeconfig() -> str:
    return os.environ.get("KUBECONFIG") or os.path.expanduser("~/.kube/config")


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Select the tests that match `--sig` and `--needs`, and move the serial tests to the end."""
    wanted = {
        name: set(filter(None, config.getoption(f"--{name}").lower().split(",")))
        for name in ("sig", "needs")
    }
    left_out = []
    for item in items:
        traits = results.traits(item)
        item.user_properties += traits.items()
        if any(chosen and traits[name].lower() not in chosen for name, chosen in wanted.items()):
            left_out.append(item)
    if left_out:
        config.hook.pytest_deselected(items=left_out)
        items[:] = [item for item in items if item not in left_out]
    items.sort(key=lambda item: item.get_closest_marker("serial") is not None)


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    reports = {name: terminalreporter.getreports(name) for name in ("passed", "failed", "error")}
    for line in results.summary(reports):
        terminalreporter.write_line(line)


@pytest.fixture(autouse=True)
def _turn(
    request: pytest.FixtureRequest, worker_id: str, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[None]:
    """Make a serial test run alone: it waits for the other workers' tests, and they wait for it."""
    if worker_id == "master":
        yield
        return
    serial = request.node.get_closest_marker("serial") is not None
    with (tmp_path_factory.getbasetemp().parent / "turn").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX if serial else fcntl.LOCK_SH)
        yield


@pytest.fixture(scope="session")
def kube() -> Client:
    """A client with the kubeconfig's credentials, which must be an administrator's."""
    return Client(kubeconfig.load(_kubeconfig()))


@pytest.fixture
def namespace(kube: Client) -> Iterator[str]:
    """A new namespace for the test, set up as by the upstream framework and deleted afterwards."""
    name = f"conformance-{uuid.uuid4().hex[:8]}"
    labels = {"pod-security.kubernetes.io/enforce": "privileged", "e2e-run": "conformance"}
    kube.create("/api/v1/namespaces", {"metadata": {"name": name, "labels": labels}})
    path = f"/api/v1/namespaces/{name}"
    for expected in ("serviceaccounts/default", "configmaps/kube-root-ca.crt"):
        eventually(
            lambda expected=expected: kube.exists(f"{path}/{expected}"),
            f"{expected} in a new namespace",
        )
    yield name
    kube.delete(path)


@pytest.fixture(scope="session")
def kubectl_program() -> str:
    program = os.environ.get("KUBECTL") or shutil.which("kubectl")
    assert program, "no kubectl on PATH (or set $KUBECTL)"
    return program


@pytest.fixture
def kubectl(kubectl_program: str, namespace: str, tmp_path: Path) -> Callable[..., str]:
    """A function that runs the real kubectl in the test's namespace and returns its output.

    Example: `kubectl("create", "-f", "-", stdin=yaml)`. A failing command raises AssertionError
    with its output. With `ok=False` it returns both streams instead.
    """

    def run(*arguments: str, stdin: str | None = None, ok: bool = True, timeout: float = 60) -> str:
        done = subprocess.run(
            # In a shared cache, workers would overwrite each other's custom resources.
            [
                kubectl_program,
                f"--cache-dir={tmp_path / 'kubectl'}",
                "--namespace",
                namespace,
                *arguments,
            ],
            input=stdin,
            capture_output=True,
            text=True,
            timeout=timeout * PATIENCE,
            check=False,
        )
        if (done.returncode == 0) != ok:
            command = f"kubectl {' '.join(arguments)}"
            raise AssertionError(f"{command}: exit {done.returncode}\n{done.stdout}{done.stderr}")
        return done.stdout if ok else done.stdout + done.stderr

    return run
