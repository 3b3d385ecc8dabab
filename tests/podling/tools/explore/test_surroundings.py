"""Pods that answer, programs beside the operator, and warnings that the operator lacks them."""

import subprocess
import sys

import pytest

from tests.podling.tools.explore.variants import create, failure_of

ASKING = """
    import subprocess

    def asking(site):
        if not site.status:
            done = subprocess.run("kubectl exec db -- role -q".split(), capture_output=True)
            site.set_status(secretName="primary" if done.stdout == b"primary" else "failed")

    sites.run(asking)
    """


def start_pod(cluster):
    cluster.kubectl("run", "db", "--image=db")
    cluster.kubectl("wait", "pod/db", "--for=condition=Ready")


@pytest.mark.ci_root
@pytest.mark.parametrize("web_socket", ["true", "false"])
def test_exec_gets_the_newest_matching_answer_also_in_a_fork(podling_api, web_socket):
    def ask(cluster, *words):
        command = cluster.kubectl_command("exec", "db", "--", *words)
        environment = cluster.environment() | {"KUBECTL_REMOTE_COMMAND_WEBSOCKETS": web_socket}
        done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
        return done.returncode, done.stdout

    podling_api.pods.answer("role *", "standby")
    podling_api.pods.answer("role -q", "primary", 3)
    podling_api.pods.answer("*", "another pod", name="web")
    start_pod(podling_api)
    assert ask(podling_api, "role", "-q") == (3, "primary")
    with podling_api.fork() as fork:
        assert ask(fork, "role", "-v") == (0, "standby")
        assert ask(fork, "true") == (1, "")


@pytest.mark.release
def test_an_exec_without_an_answer_is_named(explore):
    options = {"setup": [start_pod], "only": ["1:stale-watch:*"], "settle": 2}
    (request,) = explore(ASKING, [create], **options).notes
    assert "an `exec` in a pod got no answer" in request
    answers = [{"command": "role *", "output": "primary"}]
    assert not explore(ASKING, [create], exec=answers, **options).notes


@pytest.mark.release
def test_an_exec_that_fails_once_and_is_then_answered_gets_no_warning(explore):
    # After a failure, kubectl tries a second protocol.
    early = "KUBECTL_REMOTE_COMMAND_WEBSOCKETS=false kubectl exec db -- true"
    program = f"\n    os.system({early!r}){ASKING}"
    options = {"setup": [start_pod], "only": ["1:stale-watch:*"], "settle": 2}
    answers = [{"command": "role *", "output": "primary"}]
    assert not explore(program, [create], exec=answers, **options).notes


@pytest.mark.release
def test_a_program_beside_the_operator_listens_first_and_outlives_its_crash(explore):
    program = """
        import socket
        socket.create_connection(("127.0.0.1", int(os.environ["DATABASE"])))
        sites.run(reconcile)
        """
    server = f"sleep 1; exec {sys.executable} -m http.server --bind 127.0.0.1 {{port2}}"
    options = {"env": {"DATABASE": "{port2}"}, "only": ["1:crash:create:secrets*"]}
    assert explore(program, [create], beside=[server], **options).passed
    text = failure_of(explore, program, [create], beside=["echo no {port2}; exit 3"], **options)
    assert "a program beside the operator exits with 3: no" in text


@pytest.mark.release
def test_a_claim_that_lacks_a_storage_class_gets_a_warning(explore):
    def claim(cluster):
        create(cluster)
        spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
        head = {"apiVersion": "v1", "kind": "PersistentVolumeClaim"}
        cluster.apply(
            head | {"metadata": {"name": "data"}, "spec": spec | {"storageClassName": "a"}}
        )

    (note,) = explore("sites.run(reconcile)", [claim], only=["1:restart:step"]).notes
    assert "default/data stays Pending for lack of a StorageClass" in note


@pytest.mark.release
def test_a_refusal_gets_no_warning_if_it_is_the_steps_or_the_operator_gets_past_it(explore):
    program = """
        def trying(site):
            site.create_route()
            for key in "not valid", "valid":
                with sites.tolerating(422):
                    sites.request("PATCH", f"{sites.ROUTES}/default.shop", {"data": {key: ""}})

        sites.run(trying)
        """
    steps = [create, "! kubectl create namespace NOT_VALID"]
    assert not explore(program, steps, only=["1:restart:step"]).notes


@pytest.mark.release
def test_a_secret_that_holds_the_name_of_the_product_garbles_no_text(explore):
    setup = ["kubectl create secret generic db --from-literal=a=podling --from-literal=b=QZJ-value"]
    text = failure_of(explore, "sys.exit('podling-cluster has QZJ-value')", setup=setup)
    assert "podling-cluster has (hidden)" in text
