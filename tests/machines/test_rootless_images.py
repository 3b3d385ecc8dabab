"""An ordinary user runs images from a real registry that behave like the official ones."""

import shutil
from pathlib import Path

import pytest
import yaml

from podling.node.runtime.official_images import stand_in
from podling.node.runtime.official_images.catalogue import IMAGES
from tests.machines import server_images
from tests.machines.lan import ROOTLESS
from tests.manifests import pod
from tests.node.images import made_images
from tests.waiting import eventually

KUBECTL = "podling kubectl"
STATE = f"{KUBECTL} get pods; {KUBECTL} events --types=Warning; {KUBECTL} logs -l app --tail 9"


@pytest.fixture(scope="module")
def images():
    if not all(map(shutil.which, ("docker-registry", "pasta", "busybox"))):
        pytest.skip("this needs the packages docker-registry, passt and busybox")
    try:
        programs = {
            n: stand_in.find_program(IMAGES[n], n, "/usr/bin") for n in ("nginx", "postgres")
        }
    except stand_in.NotInstalled as error:
        pytest.skip(str(error))
    made = {f"library/{n}:test": server_images.image_of(n, path) for n, path in programs.items()}
    bare = made_images.image([made_images.programs("sleep")], Cmd=["sleep", "999"], User="65532")
    return made | {"shop/bare:test": bare}


def workloads():
    for name in ("nginx", "postgres"):
        manifest = Path(__file__).with_name("servers") / f"{name}.yaml"
        *others, workload = yaml.safe_load_all(manifest.read_bytes())
        workload["spec"]["replicas"] = 1
        workload["spec"]["template"]["spec"]["containers"][0]["image"] = f"{name}:test"
        yield from (*others, workload)
    for name, container in {
        "bare": {"image": "shop/bare:test"},
        "client": {"image": "busybox", "args": ["sleep", "999"]},
    }.items():
        yield pod(name, {"name": "main", **container}, terminationGracePeriodSeconds=0)


def shows(machine, line, expected):
    eventually(
        lambda: expected in machine.run(line).stdout,
        150,
        lambda: machine.run(f"{line}; {STATE}").stdout,
    )


def sql(statement):
    return f"{KUBECTL} exec postgres-0 -- psql postgres://app:s3cret@postgres/shop -c '{statement}'"


@pytest.mark.ci_root(only=["auto-*"])
@pytest.mark.parametrize("lan", [ROOTLESS], indirect=True)
@pytest.mark.parametrize("network", ["auto", "10.44.0.0/16"])
def test_they_run_keep_their_data_and_leave_nothing(images, lan, network):
    machine = lan[1]
    server_images.serve(machine, images)
    mirror = f"--registry-mirror http://{server_images.REGISTRY}"
    machine(f"podling up --replicas 1 --nodes 1 --timings machines --network {network} {mirror}")
    machine.apply(*workloads())
    shows(machine, f"{KUBECTL} exec client -- wget -qO- nginx", "Welcome to nginx!")
    shows(machine, sql("TABLE greetings"), "Hello from postgres")
    machine(sql("CREATE TABLE kept AS SELECT 6 * 7007"))

    assert "101" in machine(f"{KUBECTL} exec deploy/nginx -- sh -c 'stat -c %u /proc/[0-9]*'")
    assert machine(f"{KUBECTL} exec postgres-0 -- sh -c 'stat -c %u $PGDATA/base'") == "999\n"
    shows(machine, f"{KUBECTL} exec bare -- sh", "executable file not found")
    debug = f"{KUBECTL} debug bare --image=busybox --target=main --profile=general -c look"
    machine(f"{debug} -- ls -n /proc/1/root/bin /proc/1/stat")
    shows(machine, f"{KUBECTL} logs bare -c look", " sleep\n")
    assert " 65532 " in machine(f"{KUBECTL} logs bare -c look")
    assert machine("podling image list").count(":test") == 3
    if network == "auto":
        address = machine(f"{KUBECTL} get service nginx -o jsonpath={{.spec.clusterIP}}")
        assert "Welcome" in machine(f"busybox wget -qO- {address}:10080")

    machine("podling down && podling up")
    shows(machine, sql("TABLE kept"), "42042")
    machine.wait_until_well()

    machine("podling down --purge")
    assert not machine.layout.root.exists()
    others = "ps -eo uid=,args= | grep -Ev '^ *0 |warm'"
    eventually(lambda: not machine.root(f"{others} || true"), 30, lambda: machine.root(others))
