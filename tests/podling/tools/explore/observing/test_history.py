"""Bugs that the final state does not show, old views, missed steps, locks and foreign loops."""

import textwrap

import pytest

from tests.podling.tools.explore.variants import EXAMPLE, create, delete, failure_of, move

HEAD = """
CORE = "/api/v1/namespaces/default"
CLAIMS = CORE + "/persistentvolumeclaims"
DEPLOYMENTS = "/apis/apps/v1/namespaces/default/deployments"
CLAIM = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}

def ensure(path, name, **content):
    with sites.tolerating(409):
        sites.request("POST", path, {"metadata": {"name": name}, **content})

def remove(path):
    with sites.tolerating(404):
        sites.request("DELETE", path)
        while sites.request("GET", path):
            time.sleep(0.05)

def deploy():
    pod = {"metadata": {"labels": {"a": ""}}, "spec": {"containers": [{"name": "a", "image": "a"}]}}
    ensure(DEPLOYMENTS, "web", spec={"selector": {"matchLabels": {"a": ""}}, "template": pod})

def restart_pods():
    template = {"metadata": {"annotations": {"restartedAt": str(time.time())}}}
    sites.request("PATCH", DEPLOYMENTS + "/web", {"spec": {"template": template}})
"""


@pytest.fixture
def explore(explore):
    def run(program, steps, **options):
        return explore(HEAD + textwrap.dedent(program), steps, **options)

    return run


@pytest.mark.ci_root
def test_a_restart_that_replaces_a_claim_a_password_and_pods_is_found(explore):
    program = """
        def forgetful(site, seen=set()):
            if site.name not in seen:
                seen.add(site.name)
                deploy()
                restart_pods()
                remove(CLAIMS + "/data")
                ensure(CLAIMS, "data", spec=CLAIM)
                ensure(CORE + "/secrets", "key")
                password = {"stringData": {"password": os.urandom(8).hex()}}
                sites.request("PATCH", CORE + "/secrets/key", password)

        sites.run(forgetful)
        """
    text = failure_of(explore, program, [create], only=["1:restart:step"], settle=2)
    assert [line.strip() for line in text.splitlines()[3:6]] == [
        "PersistentVolumeClaim default/data was deleted and created again",
        "Secret default/key: the generated value of data.password was replaced",
        "the pods of Deployment default/web were restarted",
    ]


CONFIGURING = """
    def configuring(site):
        deploy()
        if site.status.get("secretName") != site.spec["host"]:
            FIRST
            SECOND

    sites.run(configuring)
    """
RECORD = 'site.set_status(secretName=site.spec["host"])'


@pytest.mark.release
def test_a_restart_of_pods_that_a_crash_has_lost_is_found(explore):
    program = CONFIGURING.replace("FIRST", RECORD).replace("SECOND", "restart_pods()")
    text = failure_of(explore, program, [create, move], only=["2:crash:patch:sites*"])
    assert text.startswith("Finding 1: the pods of Deployment default/web were not restarted\n")


@pytest.mark.release
def test_a_repeated_restart_and_a_missed_change_that_was_undone_are_harmless(explore):
    program = CONFIGURING.replace("FIRST", "restart_pods()").replace("SECOND", RECORD)
    only = ["2:crash:*", "2:restart:step", "2:outage:two-steps"]
    assert len(explore(program, [create, move, create], only=only).passed) == 4


BY_HOST = """
    for event in sites.call("GET", f"/apis/{sites.API_VERSION}/sites?watch=trueQUERY"):
        if event["object"]["spec"]["host"].startswith("shop"):
            ensure(CLAIMS, "data", spec=CLAIM)
        else:
            remove(CLAIMS + "/data")
    """


@pytest.mark.release
def test_an_old_view_has_a_cached_operator_delete_the_new_claim(explore):
    program = BY_HOST.replace("QUERY", "&resourceVersion=0")
    only = ["*:old-view:*", "2:outage:two-steps"]
    text = failure_of(explore, program, [create, move, create], only=only, settle=2)
    claim = "PersistentVolumeClaim default/data"
    assert text.startswith(f"Finding 1: {claim} was deleted and created again\n")
    assert "After step 3 it restarts, and a lagging API server" in text
    assert f"Finding 2: {claim} was not deleted and created again\n" in text


@pytest.mark.release
def test_an_operator_that_reads_the_present_gets_no_old_view(explore):
    report = explore(BY_HOST.replace("QUERY", ""), [create, move, create], only=["*:old-view:*"])
    assert len(report.passed) == 1


@pytest.mark.release
def test_the_wait_for_a_lock_of_the_operator_s_own_design_is_no_finding(explore):
    program = """
        import threading
        LOCK = CORE + "/configmaps/lock"
        ensure(CORE + "/configmaps", "lock", data={"until": "0"})
        sites.request("GET", CORE + "/configmaps")
        time.sleep(max(0, float(sites.request("GET", LOCK)["data"]["until"]) - time.time()))

        def renew(holder=os.urandom(8).hex()):
            while True:
                data = {"holder": holder, "until": str(time.time() + 12)}
                with sites.tolerating(503):
                    sites.request("PATCH", LOCK, {"data": data})
                time.sleep(0.5)

        threading.Thread(target=renew).start()
        sites.run(reconcile)
        """
    report = explore(program, [create, delete], only=["1:crash:create:secrets*", "2:outage:step"])
    assert len(report.passed) == 2
    assert "probably for a lock" in report.notes[0]


@pytest.mark.release
def test_a_loop_of_the_built_in_controllers_is_not_blamed_on_the_operator(explore):
    def run_endless_job(cluster):
        pod = {"restartPolicy": "Never", "containers": [{"name": "a", "image": "a"}]}
        spec = {"completions": 100_000, "template": {"spec": pod}}
        job = {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "a"}, "spec": spec}
        cluster.apply(job)

    text = failure_of(explore, "sites.run(reconcile)", [run_endless_job], timeout=4)
    assert text.startswith("Could not judge")
    assert "keeps changing even without the operator" in text


@pytest.mark.release
def test_a_config_map_that_serves_as_a_lease_is_released_before_a_restart(explore):
    program = """
        lock = {"name": "lock", "annotations": {"control-plane.alpha.kubernetes.io/leader": "{}"}}
        sites.request("POST", CORE + "/configmaps", {"metadata": lock})
        sites.run(reconcile)
        """
    assert len(explore(program, [create], only=["1:restart:step"]).passed) == 1


@pytest.mark.release
def test_an_operator_may_rely_on_seeing_the_rollout_of_a_changed_sample(explore):
    program = """
        def upgrading(site):
            deploy()
            if site.status.get("secretName") not in (None, site.spec["host"]):
                old = sites.request("GET", CORE + "/pods")["items"][0]["metadata"]["name"]
                restart_pods()
                time.sleep(0.7)
                if old not in str(sites.request("GET", CORE + "/pods")):
                    return
            site.set_status(secretName=site.spec["host"])

        sites.run(upgrading)
        """
    options = {"sample": EXAMPLE / "site.yaml", "only": ["*:change:*"], "patience": 5}
    assert len(explore(program, [], settle=4, **options).passed) == 1
