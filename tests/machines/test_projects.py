"""Mapped projects and `podling image watch`, for each kind of user."""

import shlex
from functools import partial

import pytest

from tests import manifests
from tests.machines.lan import ROOTLESS, USER
from tests.waiting import eventually

every_user = pytest.mark.parametrize("lan", [0, USER, ROOTLESS], indirect=True)

SECONDS = 90
LONG_GRACE = {"terminationGracePeriodSeconds": 600}


@pytest.fixture
def machine(lan):
    machine = lan[1]
    machine("chmod 700 .; podling up --replicas 1 --nodes 1")
    yield machine
    machine("podling kubectl delete deploy,sts,job,pod --all --grace-period=1 --wait=false")


pod = partial(manifests.pod, container_name="app", image="shop:1", terminationGracePeriodSeconds=1)


def workload(kind, name):
    template = {"metadata": {"labels": {"app": name}}, "spec": pod(name, **LONG_GRACE)["spec"]}
    spec = {"selector": {"matchLabels": {"app": name}}, "template": template}
    return {"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}


def start(machine, manifest):
    """Start a pod, and return a function that gives the output of a script in it."""
    name = manifest["metadata"]["name"]
    machine.apply(manifest)
    wait_for(machine, f"podling kubectl describe pod {name}", "^ *Ready  *True")
    return lambda script: machine.run(
        f"kubectl --kubeconfig .podling/kubeconfig exec {name} -- sh -c {shlex.quote(script)}"
    ).stdout.strip()


def wait_for(machine, command, pattern):
    line = f"{command} | grep -q {shlex.quote(pattern)}"
    eventually(lambda: not machine.run(line).returncode, SECONDS, lambda: machine(command))


@pytest.mark.release
@every_user
def test_a_project_is_live_and_read_only_and_its_venv_comes_first(machine):
    private = machine("mktemp -d").strip()
    try:
        check_project(machine, "in-home", "/mnt/shop", f"{private}/venv")
        check_project(machine, "in-tmp", f"{private}/shop", "/mnt/venv")
    finally:
        machine(f"rm -r {private}")


def check_project(machine, name, project, venv):
    machine(f"mkdir {project}; echo old >{project}/page; python -m venv --without-pip {venv}")
    machine(f"podling image map shop --project {project} --venv {venv} --env A=1 --env B=1")
    in_venv = ["python", "-c", f"import sys; assert sys.prefix == '{venv}'"]
    manifest = pod(
        name,
        args=["sleep", "600"],
        workingDir="/only/in/the/image",
        env=[{"name": "B", "value": "2"}],
        container={"securityContext": {"runAsUser": 1000, "readOnlyRootFilesystem": True}},
        readinessProbe={"exec": {"command": in_venv}, "periodSeconds": 1, "timeoutSeconds": 30},
    )
    inside = start(machine, manifest)
    assert (
        inside("echo $PWD $A $B $(cat page) $(which python)")
        == f"{project} 1 2 old {venv}/bin/python"
    )
    machine(f"cd {project}; echo new >saved; mv saved page")
    assert inside("cat page") == "new"
    assert inside(f"touch file {venv}/file").count("Read-only file system") == 2


@pytest.mark.release
@every_user
def test_a_writable_project_keeps_a_pod_s_files_private_and_shows_every_edit(machine):
    machine("mkdir -p shop/src shop/.venv/bin; cd shop; echo old | tee edited src/saved gone own")
    machine("podling image map shop --writable --project shop -- sleep 600")
    inside = start(machine, pod("app", container={"securityContext": {"runAsUser": 1000}}))
    show = "echo $(grep -s . edited src/saved gone late own out/file)"
    assert inside(f"rm -f own; mkdir out; echo pod | tee own >out/file; {show}") == (
        "edited:old src/saved:old gone:old own:pod out/file:pod"
    )
    machine("cd shop; echo new | tee edited late; sed -i s/old/new/ src/saved; rm gone")
    expected = "edited:new src/saved:new late:new own:pod out/file:pod"
    eventually(lambda: inside(show) == expected, SECONDS, lambda: inside(show))
    assert machine(f"cd shop; {show}") == "edited:new src/saved:new late:new own:old\n"
    assert "Read-only file system" in inside("touch .venv/file")

    machine("podling image map shop --project shop")
    machine.apply(pod("refused", command=["touch", "file"], restartPolicy="Never"))
    wait_for(machine, "podling kubectl get events", "ReadOnlyProject.*/mnt/shop.*--writable")


@pytest.mark.release
@pytest.mark.parametrize("lan", [0], indirect=True)
def test_a_project_with_a_mount_point_stays_complete_and_read_only(machine):
    machine("mkdir -p shop/disk; mount -t tmpfs none shop/disk; echo shown >shop/disk/file")
    machine("podling image map shop --writable --project shop -- sleep 600")
    inside = start(machine, pod("app"))
    assert inside("cat disk/file") == "shown"
    assert "Read-only file system" in inside("touch file")


@pytest.mark.release
@every_user
def test_a_writable_project_hides_credentials_and_clusters(lan):
    machine = lan[1]
    machine("mkdir -p shop/cluster; ln -s shop/cluster .podling; podling up --replicas 1 --nodes 1")
    machine("export PODLING_DIR=shop/other; podling up --in-memory; podling down")
    machine("echo PRIVATE KEY >.netrc; podling image map shop --project . --writable -- sleep 600")
    inside = start(machine, pod("app"))
    machine("sed -i s/KEY/KEYS/ .netrc; echo PRIVATE KEY >shop/shown")
    assert inside("touch shop/file; grep -rlsE 'PRIVATE KEY|client-key-data' .") == "./shop/shown"


@pytest.mark.ci_root
@pytest.mark.parametrize("lan", [USER], indirect=True)
def test_a_task_over_its_memory_limit_is_killed_with_a_warning(lan):
    machine = lan[1]
    machine("podling up --replicas 1 --nodes 1 --oom-kill; podling image map shop -- python")
    code = "import signal; held = b'x' * (64 << 20); signal.pause()"
    limited = {"resources": {"limits": {"memory": "32Mi"}}}
    machine.apply(pod("task", args=["-c", code], container=limited, restartPolicy="Never"))
    wait_for(machine, "podling kubectl get pods", "OOMKilled")
    wait_for(machine, "podling kubectl get events", "MemoryLimitExceeded.*its limit is 32Mi")


@pytest.mark.ci_root(only=["1235"])
@every_user
def test_credentials_and_the_cluster_stay_hidden_if_the_project_is_the_home(machine):
    machine("mkdir .ssh src; echo secret | tee .ssh/key .netrc; echo old | tee page src/page")
    assert "only its subdirectories" in machine("podling image map shop --project . -- sleep 600")
    inside = start(machine, pod("home"))
    assert inside("cat page src/page") == "old\nold"
    inside("echo changed >page")
    machine("sed -i s/old/new/ src/page; sed -i s/secret/renewed/ .netrc")
    assert inside("cat src/page; grep -rs . .netrc .ssh .podling; true") == "new"
    assert machine("cat page") == "old\n"


@pytest.mark.release
@every_user
def test_a_cluster_inside_the_project_is_hidden(lan):
    machine = lan[1]
    machine("mkdir -p shop/cluster; ln -s shop/cluster .podling; podling up --replicas 1 --nodes 1")
    machine("podling image map shop --project shop -- sleep 600")
    assert start(machine, pod("app"))("find .") == ".\n./cluster"


@pytest.mark.release
def test_without_namespaces_a_project_runs_and_is_still_read_only(lan):
    machine = lan[1]
    # This limit applies only inside the new user namespace.
    limit = "echo 0 >/proc/sys/user/max_mnt_namespaces"
    up = f"{limit}; podling up --replicas 1 --nodes 1 --network loopback"
    machine(f"unshare --map-root-user sh -ec '{up}'; python -m venv --without-pip shop/.venv")
    machine("podling image map shop --project shop")
    inside = start(machine, pod("plain", command=["sleep", "600"]))
    assert inside("pwd; which python") == "/mnt/shop\n/mnt/shop/.venv/bin/python"
    assert "Permission denied" in inside("touch new")


@pytest.mark.release
@pytest.mark.parametrize("lan", [ROOTLESS], indirect=True)
def test_watch_replaces_pods_at_once_and_outlives_a_moved_project(machine):
    def edit(script, expected):
        machine(f"echo {shlex.quote(script)} >saved; mv saved shop/app.sh")
        for name in ("bare", "web", "db"):
            wait_for(machine, "cat log", rf"^\[{name}.*/app] {expected}")

    machine("mkdir shop; echo 'exec sleep 600' >shop/app.sh; echo '*.out' >shop/.gitignore")
    machine("podling image map shop --project shop -- sh app.sh")
    machine.apply(
        pod("bare", **LONG_GRACE), workload("Deployment", "web"), workload("StatefulSet", "db")
    )
    machine("podling kubectl create job once --image=shop")
    wait_for(machine, "podling kubectl get pods | grep -c Running", "4")
    machine("podling image watch shop:1 2>&1 | tee shop/copy >log 2>&1 &")
    wait_for(machine, "cat log", "shop: watching /mnt/shop")

    machine("touch shop/a.out")
    edit("exit 3", "exited with code 3")
    edit("echo fixed; exec sleep 600", "fixed")
    assert "a.out" not in machine("cat log")
    assert "copy" not in machine("cat log")
    assert "once" not in machine("cat log")

    machine("mv shop elsewhere")
    machine.apply(pod("late"))
    wait_for(machine, "cat log", "^shop: /mnt/shop was moved or deleted")
    wait_for(
        machine, "cat log", "late/app] CreateContainerError: .*/mnt/shop, was moved or deleted"
    )
    assert "was moved or deleted" in machine("podling image list")
    machine("mv elsewhere shop")
    wait_for(machine, "cat log", "late/app] fixed")
    edit("echo back; exec sleep 600", "back")


@pytest.mark.ci_root(only=["1235"])
@every_user
def test_the_keys_of_other_clusters_are_hidden_wherever_they_are(machine):
    def create(directory):
        machine(f"export PODLING_DIR={directory}; podling up --in-memory; podling down")

    create("elsewhere")
    create("shop/cluster")
    machine("mkdir -p .config/gh; echo PRIVATE KEY | tee .config/gh/hosts.yml .pgpass shop/shown")
    machine("podling image map shop --project shop -- sleep 600")
    inside = start(machine, pod("app"))
    create(".podling-kind/later")
    assert inside("grep -rlsE 'PRIVATE KEY|client-key-data' /mnt") == "/mnt/shop/shown"


@pytest.mark.release
def test_a_cluster_hides_the_credentials_of_its_own_home_after_one_with_another(machine):
    machine("podling down --purge; mkdir -p second/.kube; echo secret >second/.kube/config")
    machine("HOME=$PWD/second podling --dir .podling up --replicas 1 --nodes 1")
    machine("echo shown >second/page; podling image map shop --project second -- sleep 600")
    inside = start(machine, pod("app"))
    assert inside("grep -hs . /mnt/second/.kube/config /mnt/second/page; true") == "shown"


@pytest.mark.release
def test_watch_leaves_alone_what_a_pod_writes_to_a_volume_in_the_project(machine):
    machine("mkdir -p shop/data; podling image map shop --project shop -- sleep 600")
    machine("podling image watch >log 2>&1 &")
    wait_for(machine, "cat log", "shop: watching")
    volumes = [{"name": "data", "hostPath": {"path": "/mnt/shop/data"}}]
    inside = start(
        machine, pod("db", volumes=volumes, volumeMounts=[{"name": "data", "mountPath": "/db"}])
    )
    inside("touch /db/file")
    wait_for(machine, "cat log", "not watching data, which is a writable volume")
    assert "restarting" not in machine("cat log")


@pytest.mark.release
@every_user
def test_a_packed_project_is_writable_for_a_pod_s_user_after_its_folder_is_gone(machine):
    machine("mkdir shop; echo old >shop/page; python -m venv --without-pip shop/.venv")
    name = machine("podling image pack shop --project shop -- sleep 600").strip()
    machine("rm -r shop")
    inside = start(machine, pod("app", image=name, container={"securityContext": {"runAsUser": 7}}))
    script = "cp page copy; echo $(id -u) $(cat copy) $(python -c 'import sys; print(sys.prefix)')"
    assert inside(script) == "7 old /app/.venv"
