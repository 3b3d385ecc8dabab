"""`podling envtest`: its programs, started as controller-runtime's envtest starts them."""

import contextlib
import json
import os
import re
import shlex
import signal
import ssl
import subprocess
from pathlib import Path

import pytest

from podling.aiokit.timing.clock import system_wall_clock
from podling.cluster.clients.admin_client import AdminClient, Unreachable
from podling.cluster.identity.certificates import Authority, Subject
from podling.kube.objects import errors
from podling.tools.harness.objects import ObjectHelpers
from tests.e2e.shell import PODLING
from tests.e2e.simulated_objects import config_map, workload
from tests.e2e.waiting import fetch_directly
from tests.ports import free_ports
from tests.waiting import eventually

pytestmark = pytest.mark.e2e

SOURCE = os.environ.get("CONTROLLER_RUNTIME")
NAMESPACE = config_map(name="shop") | {"kind": "Namespace"}


@pytest.fixture(scope="module")
def variables(tmp_path_factory):
    environment = os.environ | {"XDG_CACHE_HOME": str(tmp_path_factory.mktemp("a cache"))}
    text = subprocess.check_output([PODLING, "envtest"], env=environment, text=True)
    return dict(shlex.split(line)[1].split("=", 1) for line in text.splitlines())


class ControlPlane(ObjectHelpers):
    """The files and flags that envtest gives to kube-apiserver, and its administrator."""

    api = directory = kubeconfig = environment = _layout = None
    _operators = ()

    def __init__(self, folder, variables):
        self._variables = variables
        servers, users = (Authority.create(name, system_wall_clock) for name in ("tiny", "auth"))
        for name, signer, subject in (
            ("apiserver", servers, Subject("localhost", (), ["127.0.0.1"])),
            ("sa-signer", users, Subject("signer")),
            ("admin", users, Subject("admin", ["system:masters"])),
        ):
            for suffix, pem in zip(("crt", "key"), signer.sign(subject), strict=True):
                (folder / f"{name}.{suffix}").write_bytes(pem)
        (folder / "client-cert-auth-ca.crt").write_bytes(users.pem)
        tls = ssl.create_default_context(cadata=servers.pem.decode())
        tls.load_cert_chain(folder / "admin.crt", folder / "admin.key")
        (port,) = free_ports(1)
        self.api = AdminClient(f"https://127.0.0.1:{port}", tls)
        self.command = [
            variables["TEST_ASSET_KUBE_APISERVER"], "--allow-privileged=true",
            "--authorization-mode=RBAC", "--bind-address=127.0.0.1", f"--secure-port={port}",
            f"--cert-dir={folder}", f"--client-ca-file={folder}/client-cert-auth-ca.crt",
            "--disable-admission-plugins=ServiceAccount", "--etcd-servers=http://127.0.0.1:1",
            "--service-cluster-ip-range=10.0.0.0/24", f"--service-account-issuer={self.api.url}/",
            f"--service-account-key-file={folder}/sa-signer.crt",
            f"--service-account-signing-key-file={folder}/sa-signer.key",
        ]  # fmt: skip

    def _fills_namespaces(self):
        return False

    def is_healthy(self):
        with contextlib.suppress(Unreachable, errors.ApiError):
            return self.api.request("GET", "/healthz") == "ok"
        return False

    @contextlib.contextmanager
    def running(self, *flags, **environment):
        with subprocess.Popen(
            [*self.command, *flags], env=os.environ | environment, start_new_session=True
        ) as process:
            try:
                eventually(lambda: process.poll() or self.is_healthy(), 60, lambda: "the server")
                yield
            finally:
                os.killpg(process.pid, signal.SIGTERM)
        assert process.returncode == 0


@pytest.fixture
def plane(tmp_path, variables):
    return ControlPlane(tmp_path, variables)


@pytest.mark.ci
def test_the_programs_answer_what_envtest_and_the_makefile_ask_first(variables):
    for name in ("TEST_ASSET_ETCD", "TEST_ASSET_KUBE_APISERVER"):
        text = subprocess.check_output([variables[name], "--help"], text=True)
        assert not re.search(r"^\s*--", text, re.MULTILINE)
    setup = Path(variables["ENVTEST"])
    assert str(setup.readlink()) == f"{setup}-{variables['ENVTEST_VERSION']}"
    found = subprocess.check_output([setup, "use", "1.37", "-p", "path"], text=True)
    assert found.strip() == variables["KUBEBUILDER_ASSETS"]


@pytest.mark.release
def test_setup_envtest_prints_each_of_its_forms(variables):
    def run(script):
        return subprocess.check_output(["sh", "-ec", script, variables["ENVTEST"]], text=True)

    assets = variables["KUBEBUILDER_ASSETS"]
    for arguments in "use -p env 1.33.x", "--bin-dir a --print=env use", "use -i -p=env":
        assert run(f'eval "$("$0" {arguments})"; printenv KUBEBUILDER_ASSETS') == f"{assets}\n"
    assert run('"$0" use --use-env --arch amd64 -p path') == assets
    assert run('"$0" use -p overview').endswith(f"\nPath: {assets}\n")
    assert run('"$0" cleanup; "$0" list').startswith("(installed)  v1.")


@pytest.mark.ci
def test_by_default_nothing_acts_on_objects_and_unknown_flags_are_reported(plane, capfd):
    with plane.running("--feature-gates=A=true", "--v", "2", "--enable-bootstrap-token-auth=true"):
        plane.apply(NAMESPACE, workload("Deployment"), config_map(name="a") | {"kind": "Node"})
        plane.delete("namespace/shop")
        plane.api.control("POST", "clock/advance", {"duration": "1m"})
        assert plane.get("namespace/shop")["status"]["phase"] == "Terminating"
        assert plane.get("node/a")["spec"]["taints"][0]["key"] == "node.kubernetes.io/not-ready"
        for kind in ("replicasets", "serviceaccounts", "storageclasses"):
            assert plane.get_all(kind) == []
        fork = AdminClient(plane.api.control("POST", "forks")["server"], plane.api.tls)
        assert fork.request("GET", "/api/v1/nodes/a")["kind"] == "Node"
    said = re.findall(r"warning: (\S+) has no effect", capfd.readouterr().err)
    assert said == ["--feature-gates=A=true", "--v=2"]


@pytest.mark.release
def test_on_request_the_version_is_the_one_that_the_makefile_asks_for(tmp_path, capfd):
    script = f"""
        eval "$({PODLING} envtest --kubernetes-version makefile)"
        echo "${{TEST_ASSET_KUBE_APISERVER:-$("$ENVTEST" use 1.31.x --bin-dir ./1.2/bin -p path)}}"
    """
    environment = os.environ | {"XDG_CACHE_HOME": str(tmp_path), "TEST_ASSET_KUBE_APISERVER": "a"}
    assets = subprocess.check_output(["sh", "-c", script], env=environment, text=True).strip()
    plane = ControlPlane(tmp_path, {"TEST_ASSET_KUBE_APISERVER": f"{assets}/kube-apiserver"})
    with plane.running("--feature-gates=UserNamespacesSupport=true,GenericWorkload=true"):
        assert plane.api.request("GET", "/version")["minor"] == "31"
        deployment = workload("Deployment")
        deployment["spec"]["template"]["spec"]["hostUsers"] = False
        assert plane.apply(deployment)[0]["spec"]["template"]["spec"]["hostUsers"] is False
    said = re.findall(r"warning: (\S+) has no effect", capfd.readouterr().err)
    assert said == ["--feature-gates=GenericWorkload=true"]


@pytest.mark.ci
def test_one_variable_turns_on_garbage_collection_and_namespace_deletion(plane):
    with plane.running(PODLING_ENVTEST_GC="true"):
        node = config_map(name="a") | {"kind": "Node"}
        _, owner, _ = plane.apply(NAMESPACE, workload("Deployment"), node)
        reference = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
        reference["uid"] = owner["metadata"]["uid"]
        plane.apply(config_map(name="owned", ownerReferences=[reference]))
        assert plane.get_all("replicasets") == []
        plane.delete("deployment/web")
        plane.delete("namespace/shop")
        plane.wait_for_deletion("configmap/owned")
        plane.wait_for_deletion("namespace/shop")
        assert "podCIDR" not in plane.get("node/a")["spec"]


@pytest.mark.ci
def test_another_variable_turns_on_everything(plane):
    with plane.running(PODLING_ENVTEST_CONTROLLERS="true"):
        plane.apply(workload("Deployment"))
        assert plane.wait_for("deployment/web", "Available")["status"]["readyReplicas"] == 1


@pytest.mark.ci
def test_a_lag_delays_the_watches_of_the_suite_but_not_those_of_the_controllers(plane):
    def seen_within_a_second(*changes):
        with contextlib.closing(plane.api.connect()) as connection:
            path = "/api/v1/configmaps?watch=true&timeoutSeconds=1&labelSelector=watched"
            connection.request("GET", path, headers={"User-Agent": "manager"})
            response = connection.getresponse()
            plane.apply(*changes)
            return [json.loads(line)["object"]["metadata"]["name"] for line in response]

    early, late = (config_map(name=name, labels={"watched": ""}) for name in ("early", "late"))
    with plane.running(PODLING_ENVTEST_CONTROLLERS="true", PODLING_ENVTEST_WATCH_LAG="5m"):
        plane.apply(workload("Deployment"), early)
        plane.wait_for("deployment/web", "Available")
        plane.api.control("DELETE", "faults")
        assert seen_within_a_second(late) == ["early"]


@pytest.mark.ci
def test_a_bad_lag_is_refused_by_the_command_and_by_the_server(plane):
    environment = os.environ | {"PODLING_ENVTEST_WATCH_LAG": "200"}
    for command in ([PODLING, "envtest", "--watch-lag=200"], plane.command):
        done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
        assert done.returncode
        assert "'200' is not a duration of up to 5m with a unit, such as 200ms" in done.stderr


@pytest.mark.ci
@pytest.mark.parametrize(
    "flag", ["--authorization-mode=Webhook", "--enable-admission-plugins=ImagePolicyWebhook"]
)
def test_what_concerns_security_and_cannot_be_honored_is_refused(plane, flag):
    done = subprocess.run([*plane.command, flag], capture_output=True, text=True, check=False)
    assert done.returncode == 1
    assert re.fullmatch(r"kube-apiserver: Podling (cannot honor|does not have) .*\n", done.stderr)


@pytest.mark.ci
def test_both_programs_end_when_their_parent_is_killed(plane, variables):
    url = f"http://127.0.0.1:{free_ports(1)[0]}"
    etcd = [variables["TEST_ASSET_ETCD"], f"--listen-client-urls={url}", "--data-dir=unused"]

    def health():
        with contextlib.suppress(OSError):
            fetch_directly(f"{url}/health")
            return True, plane.is_healthy()
        return False, plane.is_healthy()

    script = f"{shlex.join(etcd)} & {shlex.join(plane.command)} & wait"
    with subprocess.Popen(["sh", "-c", script]) as parent:
        try:
            eventually(lambda: health() == (True, True), 60, lambda: "both to serve")
        finally:
            parent.kill()
    eventually(lambda: health() == (False, False), 60, lambda: "both to end")


@pytest.mark.release
@pytest.mark.installs
@pytest.mark.timeout(1800)
@pytest.mark.skipif(not SOURCE, reason="$CONTROLLER_RUNTIME names no checkout of that project")
@pytest.mark.parametrize(
    "package", ["client", "cache", "manager", "controller/controllerutil", "envtest"]
)
def test_the_suites_of_controller_runtime_pass(variables, package):
    done = subprocess.run(
        ["go", "test", "-count=1", "-v", f"./pkg/{package}", "-ginkgo.no-color"],
        cwd=SOURCE,
        env=os.environ | variables,
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stdout[-20_000:] + done.stderr
    totals = re.search(r"[1-9]\d* Passed \| 0 Failed.*", done.stdout)
    assert totals
    print(f"{package}: {totals[0]}")  # noqa: T201
