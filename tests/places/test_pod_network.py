"""Pods have their own ports, names and policies without privileges, or the user is told."""

import contextlib
import json
import os
import shutil
import subprocess
import tempfile
from pathlib import Path

import pytest

from tests.places.catalog import PLACES
from tests.places.visit import obstacle, visit

WORKLOADS = Path(__file__).with_name("shop.yaml")
DENY_ALL = """
{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: deny-all},
 spec: {podSelector: {matchLabels: {app: web}}}}
"""
SEND_ON_COPIES = """
import os, socket, sys
first = socket.socket(type=socket.SOCK_DGRAM)
one, other = socket.socketpair()
socket.send_fds(one, [b"!"], [first.fileno()])
passed = socket.recv_fds(other, 1, 1)[1][0]
for copy in passed, os.dup(passed), os.dup2(first.fileno(), 50):
    try:
        socket.socket(fileno=copy).sendmsg([b"!"], [], 0, (sys.argv[1], 8080))
    except ConnectionRefusedError:
        print("refused")
"""
NAMES = "web web.shop web.shop.svc.cluster.local db-0.db db-0.db.shop"
RESOLVERS = {
    "names.py": "import socket, sys\nprint(*map(socket.gethostbyname, sys.argv[1:]))",
    "names.js": """
        const dns = require("dns").promises;
        (async () => {
          for (const name of process.argv.slice(2)) {
            const [own] = await dns.resolve4(name);
            console.log(own === (await dns.lookup(name)).address && own);
          }
        })();""",
    "Names.java": """
        class Names { public static void main(String[] names) throws Exception {
          for (var name : names)
            System.out.println(java.net.InetAddress.getByName(name).getHostAddress());
        }}""",
    "names.go": """package main
        import ("fmt"; "net"; "os")
        func main() {
          for _, name := range os.Args[1:] {
            found, err := net.LookupHost(name)
            if err != nil { panic(err) }
            fmt.Println(found[0])
          }
        }""",
}


class Shop:
    """A shell in a place, whose `k` is kubectl for the namespace of shop.yaml."""

    def __init__(self, prefix, directory):
        self._prefix = prefix
        self.directory = directory

    def run(self, script, stdin=""):
        start = 'export PODLING_DIR=/tmp/cluster; k() { podling kubectl -n shop "$@"; }; exec 2>&1'
        command = [*self._prefix, "bash", "-ec", f"{start}\n{script}"]
        ran = subprocess.run(command, input=stdin, capture_output=True, text=True, check=False)
        assert ran.returncode == 0, ran.stdout + ran.stderr
        return ran.stdout

    def until(self, condition):
        return self.run(f"until {condition}; do [ $SECONDS -lt 180 ]; done")

    def field(self, name, path):
        return self.run(f"k get {name} -o 'jsonpath={{{path}}}'")

    def expected_addresses(self):
        web = self.field("service/web", ".spec.clusterIP")
        return [web] * 3 + [self.field("pod/db-0", ".status.podIP")] * 2


@contextlib.contextmanager
def opened(name):
    if problem := obstacle():
        pytest.skip(problem)
    with tempfile.TemporaryDirectory() as folder, visit(PLACES[name], [Path(folder)]) as prefix:
        os.chmod(folder, 0o755)
        for file, text in RESOLVERS.items():
            Path(folder, file).write_text(text)
        shop = Shop(prefix, Path(folder))
        shop.said = shop.run("podling up --replicas 1 --nodes 1 --timings upstream --timeout 300s")
        shop.run("k create namespace shop")
        shop.until("k get serviceaccount default")
        yield shop


@pytest.fixture(scope="module", params=["container-root", "container-user", "ubuntu"])
def shop(request):
    with opened(request.param) as shop:
        shop.run(f"k apply -f {WORKLOADS}")
        shop.run("k rollout status --timeout=180s deployment/web statefulset/db")
        shop.until("k exec sleeper -- curl -fsm 5 web:8080 db-0.db:8080")
        yield shop
        assert "podling-pod-" not in shop.run("podling down --purge; ls /tmp")


@pytest.mark.ci_root(only=["container-user*", "ubuntu*"])
def test_each_pod_has_its_own_ports_also_as_another_user(shop):
    counts = shop.field("pods", ".items[*].status.containerStatuses[0].restartCount")
    assert counts == "0 0 0 0"
    shop.until("k events --for pod/sleeper | grep 'connection refused'")
    assert shop.field("pod/sleeper", ".status.containerStatuses[*].ready") == "false false"
    assert "share their ports" not in shop.said


@pytest.mark.ci_root(only=["container-user*", "ubuntu*"])
def test_each_pod_s_localhost_is_not_the_machine_s(shop):
    assert "exit code 7" in shop.run("""
        python -m http.server 8099 >/dev/null 2>&1 &
        trap "kill $!" EXIT
        until curl -s localhost:8099; do [ $SECONDS -lt 180 ]; done
        ! k exec sleeper -- curl -s localhost:8099""")


@pytest.mark.ci_root(only=["container-user*", "ubuntu*"])
@pytest.mark.skipif(not shutil.which("busybox"), reason="needs busybox")
def test_each_pod_has_the_programs_of_its_stand_in_also_as_another_user(shop):
    assert "/image/bin/httpd" in shop.run("k exec sleeper -c tools -- sh -c 'command -v httpd'")


@pytest.mark.ci_root(only=["container-user*", "ubuntu*"])
@pytest.mark.parametrize("variables", ["", "-u LOCALDOMAIN -u RES_OPTIONS"], ids=["libc", "bare"])
def test_each_pod_resolves_short_names(shop, variables):
    for pod in ("sleeper", "db-0"):
        command = f"env {variables} python {shop.directory}/names.py {NAMES}"
        assert shop.run(f"k exec {pod} -- {command}").split() == shop.expected_addresses()


@pytest.mark.ci_root(only=["container-user*", "ubuntu*"])
def test_each_pod_leaves_an_absolute_name_as_it_is(shop):
    shop.run("k exec sleeper -- getent ahosts web.shop web.shop.svc.cluster.local.")
    assert "exit code 2" in shop.run("! k exec sleeper -- getent ahosts web.shop.")


@pytest.mark.release
@pytest.mark.parametrize("file", ["go names.go", "node names.js", "java Names.java"])
def test_other_languages_resolve_them_too(shop, file):
    language, source = file.split()
    if not shutil.which(language):
        pytest.skip(f"needs {language}")
    command = f"{language} {shop.directory / source}"
    if language == "go":
        static = os.environ | {"CGO_ENABLED": "0"}
        subprocess.run(["go", "build", source], cwd=shop.directory, env=static, check=True)
        command = shop.directory / "names"
    assert shop.run(f"k exec db-0 -- {command} {NAMES}").split() == shop.expected_addresses()


@pytest.mark.ci_root(only=["container-user*", "ubuntu*"])
def test_each_pod_obeys_a_policy_through_a_service(shop):
    assert "Warning" not in shop.run("k apply -f -", DENY_ALL)
    for pod in ("sleeper", "db-0"):
        shop.until(f"! k exec {pod} -- curl -fsm 5 web:8080")
        shop.until(f"k events | grep 'Denied TCP from pod shop/{pod} '")
    shop.until("k exec sleeper -- curl -fsm 5 db-0.db:8080")
    web = shop.field("pods -l app=web", ".items[0].status.podIP")
    assert shop.run(f"k exec -i sleeper -- python - {web}", SEND_ON_COPIES) == "refused\n" * 3


@pytest.mark.ci_root
def test_below_another_listener_the_user_is_told_and_no_pod_is_ready_by_mistake():
    with opened("wsl-mirrored") as shop:
        assert "pods share their ports" in shop.said
        assert "mirrored networking" in shop.said
        assert "nothing is wrong" not in shop.run("podling status")
        checks = json.loads(shop.run("podling doctor -o json"))["checks"]
        limited = {each["check"] for each in checks if not each["ok"]}
        assert {"pod ports", "DNS", "policies"} <= limited
        shop.run(f"k apply -f {WORKLOADS} -l app!=web")
        shop.run("k rollout status --timeout=180s statefulset/db")
        for name in ("sleeper", "tools"):
            about = f"involvedObject.fieldPath=spec.containers{{{name}}}"
            shop.until(f"k get events --field-selector {about} | grep 'another pod or a program'")
        shop.until("k events --for pod/sleeper | grep PortsShared")
        assert shop.field("pod/sleeper", ".status.containerStatuses[*].ready") == "false false"
        assert "does not hold for calls from pods on node-1" in shop.run("k apply -f -", DENY_ALL)
