"""The fixture `podling_api`: an in-memory cluster for each test, forked from a prepared one."""

import select
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from podling.cluster.clients.admin_client import AdminClient, Unreachable
from podling.cluster.clients.api_client import round_trip
from podling.kube import kinds
from podling.kube.objects import errors, meta
from podling.tools.harness.cluster import KubectlError
from tests.e2e.simulated_objects import CRD, GREETING, config_map, pod, workload
from tests.waiting import eventually, wait_for

pytestmark = pytest.mark.e2e


@pytest.fixture(scope="session")
def podling_prepare():
    return lambda cluster: cluster.apply(CRD)


@pytest.mark.ci
@pytest.mark.parametrize("turn", [1, 2])
def test_each_test_has_the_prepared_crd_and_nothing_from_other_tests(podling_api, turn):
    assert podling_api.get_all("greetings") == []
    podling_api.apply(GREETING)
    assert meta.name(podling_api.get("hi/ada")) == "ada"


@pytest.mark.ci
async def test_an_async_client_watches_its_own_cluster(podling_api):
    async with podling_api.client() as client:
        since = (await client.list(kinds.SECRET, "default")).resource_version
        await client.create(kinds.SECRET, {"metadata": {"name": "new"}}, "default")
        async with client.watch(kinds.SECRET, "default", resource_version=since) as events:
            assert meta.name((await anext(events)).object) == "new"


@pytest.mark.ci
def test_pods_become_ready_whatever_their_probes_and_are_collected(podling_api):
    podling_api.apply(workload("Deployment", replicas=2))
    podling_api.wait_for("deployment/web", "Available")
    first = meta.name(podling_api.get_all("pods", selector="app=web")[0])
    podling_api.delete("deployment/web")
    podling_api.wait_for_deletion(f"pod/{first}")
    assert podling_api.get_all("replicasets") == []


@pytest.mark.ci
def test_a_claim_is_bound_without_a_directory(podling_api):
    spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    claim = config_map(name="data") | {"kind": "PersistentVolumeClaim", "spec": spec}
    volume = {"name": "data", "persistentVolumeClaim": {"claimName": "data"}}
    podling_api.apply(claim, pod(volumes=[volume]))
    podling_api.wait_for("pod/web", "Ready")
    assert podling_api.get("pvc/data")["status"]["phase"] == "Bound"
    assert not list(podling_api.directory.parents[1].glob("data/volumes/*"))


@pytest.mark.ci
def test_a_pod_stays_unready_while_its_rule_lasts(podling_api):
    podling_api.apply(workload("StatefulSet"))
    podling_api.wait_for("pod/web-0", "Ready")
    with podling_api.pods.unready(selector="app=web"):
        assert podling_api.wait_for("pod/web-0", "Ready=False")["status"]["phase"] == "Running"
    podling_api.wait_for("pod/web-0", "Ready")


@pytest.mark.ci
def test_a_job_fails_with_the_exit_code_and_log_of_its_rule(podling_api):
    podling_api.pods.fail("web-*", exit_code=3, logs="starting\nno database\n")
    podling_api.apply(workload("Job", "Never", backoffLimit=0))
    podling_api.wait_for("job/web", "Failed")
    [failed] = podling_api.get_all("pods")
    assert failed["status"]["containerStatuses"][0]["state"]["terminated"]["exitCode"] == 3
    assert podling_api.logs("job/web") == "starting\nno database\n"


@pytest.mark.ci
def test_a_job_runs_until_the_test_finishes_it(podling_api):
    podling_api.pods.run()
    podling_api.apply(workload("Job", "Never"))
    podling_api.wait_for("job/web", lambda job: job["status"]["ready"] == 1)
    podling_api.pods.finish()
    assert podling_api.wait_for("job/web", "Complete")["status"]["succeeded"] == 1


@pytest.mark.ci
def test_only_a_rule_that_names_an_init_container_fails_it(podling_api):
    podling_api.pods.unready()
    podling_api.pods.fail(container="migrate")
    inits = [{"name": name, "image": "example.invalid/app"} for name in ("wait", "migrate")]
    podling_api.apply(pod(restartPolicy="Never", initContainers=inits))
    status = podling_api.wait_for("pod/web", lambda p: p["status"]["phase"] == "Failed")["status"]
    codes = [each["state"]["terminated"]["exitCode"] for each in status["initContainerStatuses"]]
    assert codes == [0, 1]


@pytest.mark.ci
@pytest.mark.parametrize(
    "rule", [{"outcome": "explode"}, {"outcome": "fail", "selector": "a in"}, {"pod": "web"}]
)
def test_a_wrong_rule_is_refused(podling_api, rule):
    with pytest.raises(errors.BadRequest):
        podling_api.api.control("POST", "pods", rule)
    assert podling_api.api.control("GET", "pods") == {}


@pytest.mark.ci
def test_only_administrators_may_fork(podling_api):
    podling_api.kubectl("create", "clusterrole", "urls", "--verb=*", "--non-resource-url=*")
    podling_api.kubectl("create", "clusterrolebinding", "urls", "--clusterrole=urls", "--user=jane")
    with pytest.raises(KubectlError, match="Forbidden"):
        podling_api.kubectl("--as=jane", "create", "--raw=/podling/v1/forks", "-f-", stdin="{}")
    assert podling_api.api.control("GET", "forks") == {"ids": []}


@pytest.mark.ci
def test_forks_do_not_repeat_each_others_random_names(podling_api):
    with podling_api.fork() as one, podling_api.fork() as other:
        names = {meta.name(each.apply(config_map(generateName="x-"))[0]) for each in (one, other)}
    assert len(names) == 2


@pytest.mark.ci
def test_a_watch_on_the_parent_sees_nothing_of_a_fork(podling_api):
    watch = podling_api.api.connect()
    watch.request("GET", kinds.SECRET.path("default") + "?watch=1")
    events = watch.getresponse()
    with podling_api.fork() as fork:
        fork.apply(config_map(name="forked") | {"kind": "Secret"})
    podling_api.apply(config_map(name="own") | {"kind": "Secret"})
    assert b'"name":"own"' in events.readline()
    watch.close()


@pytest.mark.ci
def test_simultaneous_forks_are_separate_and_end_with_their_parent(podling_api):
    with podling_api.fork() as parent, ThreadPoolExecutor(4) as pool:
        made = list(pool.map(lambda _: parent.api.control("POST", "forks"), range(4)))
        forks = [AdminClient(each["server"], parent.api.tls) for each in made]
        assert [each.control("GET", "forks")["ids"] for each in forks] == [[]] * 4
        assert len(parent.api.control("GET", "forks")["ids"]) == 4

    def is_gone(fork):
        try:
            return not fork.request("GET", "/livez")
        except Unreachable:
            return True

    wait_for(lambda: all(map(is_gone, forks)), 30, lambda: "the forks to end")


@pytest.mark.ci
@pytest.mark.podling(nodes=0, controllers="")
def test_the_marker_chooses_the_settings_of_the_prepared_cluster(podling_api):
    podling_api.apply(GREETING, workload("Deployment"))
    podling_api.patch("deploy/web", {"status": {"replicas": 7}}, subresource="status")
    assert podling_api.get("deploy/web")["status"] == {"replicas": 7}
    assert podling_api.get_all("nodes") == []


@pytest.mark.ci_root
def test_the_command_starts_a_cluster_that_keeps_its_objects_only_while_it_runs(podling):
    podling("up", "--in-memory", "--nodes=2")
    podling("kubectl", "create", "configmap", "kept")
    assert podling.status()["hollow_nodes"]["ready"] == 2
    assert "nothing is wrong" in podling("status", "--check")
    assert "would lose its objects" in podling("up", "--controllers=", fails=True)
    assert "no store to back up" in podling("backup", str(podling.root / "x"), fails=True)
    assert "encrypts nothing" in podling("encryption", "rotate", fails=True)
    podling("up")
    assert "kept" in podling("kubectl", "get", "configmaps")
    assert not list(podling.root.glob("data/*"))
    podling("down")
    podling("up")
    assert "kept" not in podling("kubectl", "get", "configmaps")


@pytest.mark.ci
@pytest.mark.parametrize("flag", ["--replicas=3", "--max-nodes=5", "--network=10.44.0.0/16"])
def test_settings_that_need_real_processes_are_refused(podling, flag):
    assert "--in-memory excludes" in podling("up", "--in-memory", flag, fails=True)
    assert not (podling.root / "cluster.yaml").exists()


@pytest.mark.ci
def test_a_job_that_sleeps_ends_by_the_clusters_clock(podling_api):
    job = workload("Job", "Never", backoffLimit=0)
    job["spec"]["template"]["spec"]["containers"][0]["command"] = ["sh", "-c", "sleep 600; exit 2"]
    podling_api.apply(job)
    podling_api.clock.advance("9m")
    assert podling_api.get("job/web")["status"]["ready"] == 1
    podling_api.clock.advance("2m")
    assert podling_api.get("job/web")["status"]["failed"] == 1


@pytest.mark.ci
def test_a_client_keeps_its_connection_until_the_server_ends(podling_api):
    def connections(fork):
        port = int(fork.api.url.rpartition(":")[2])
        rows = [line.split() for line in Path("/proc/net/tcp").read_text().splitlines()]
        return {row[1] for row in rows if row[2].endswith(f":{port:04X}") and row[3] == "01"}

    with podling_api.fork() as fork:
        fork.api.request("GET", "/healthz")
        assert len(connections(fork)) == 1
    with pytest.raises(Unreachable):
        eventually(lambda: not fork.api.request("GET", "/healthz"), 30, lambda: "the fork to end")


@pytest.mark.ci
def test_a_broken_connection_does_not_break_another_one(podling_api):
    with podling_api.fork() as fork:
        broken = fork.api.connect()
        round_trip(broken, "GET", "/healthz", b"", {})
    eventually(lambda: select.select([broken.sock], [], [], 0)[0], 30, lambda: "the fork to end")
    with pytest.raises(OSError):
        round_trip(broken, "GET", "/healthz", b"", {})
    assert podling_api.api.request("GET", "/healthz") == "ok"
