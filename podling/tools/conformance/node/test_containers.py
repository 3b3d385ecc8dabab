"""Containers on a node: their commands, termination, logs, init containers and sidecars."""

import base64
from urllib.parse import urlsplit

import pytest

from podling.tools.conformance.cases import upstream_cases
from podling.tools.conformance.client import Client, Json, eventually
from podling.tools.conformance.containers import AGNHOST, finish, log, pods, server, start
from podling.tools.conformance.workloads import condition, container, pod

TIDY = container("trap exit TERM; sleep 3600 & wait")
"""A container that exits immediately on SIGTERM, even as PID 1 of its own namespace."""


def status(found: Json, kind: str = "containerStatuses") -> Json:
    """Return the status of a pod's first container."""
    return (found["status"].get(kind) or [{}])[0]


@pytest.mark.parametrize(
    ("command", "phase", "message", "fields"),
    [
        pytest.param(
            "printf DONE; exit 1",
            "Failed",
            "DONE",
            {},
            marks=pytest.mark.upstream(
                "[sig-node] Container Runtime blackbox test on terminated container should report termination message from log output if TerminationMessagePolicy FallbackToLogsOnError is set [Conformance] [NodeConformance]",
                needs="P",
            ),
        ),
        pytest.param(
            "echo DONE",
            "Succeeded",
            "",
            {},
            marks=pytest.mark.upstream(
                "[sig-node] Container Runtime blackbox test on terminated container should report termination message as empty when pod succeeds and TerminationMessagePolicy FallbackToLogsOnError is set [Conformance] [NodeConformance]",
                needs="P",
            ),
        ),
        pytest.param(
            "printf OK > /dev/termination-log; echo DONE",
            "Succeeded",
            "OK",
            {},
            marks=pytest.mark.upstream(
                "[sig-node] Container Runtime blackbox test on terminated container should report termination message from file when pod succeeds and TerminationMessagePolicy FallbackToLogsOnError is set [Conformance] [NodeConformance]",
                needs="R",
            ),
        ),
        pytest.param(
            "printf DONE > /dev/termination-custom-log",
            "Succeeded",
            "DONE",
            {
                "terminationMessagePath": "/dev/termination-custom-log",
                "securityContext": {"runAsUser": 10000},
            },
            marks=pytest.mark.upstream(
                "[sig-node] Container Runtime blackbox test on terminated container should report termination message if TerminationMessagePath is set as non-root user and at a non-default path [Conformance] [NodeConformance]",
                needs="R",
            ),
        ),
    ],
)
def test_last_words(
    kube: Client, namespace: str, command: str, phase: str, message: str, fields: Json
) -> None:
    fields = {"terminationMessagePolicy": "FallbackToLogsOnError", **fields}
    ended = finish(kube, namespace, pod(container(command, **fields)), phase)
    assert status(ended)["state"]["terminated"].get("message", "") == message


@pytest.mark.upstream(
    "[sig-node] Container Runtime blackbox test when starting a container that exits should run with the expected status [Conformance] [NodeConformance]",
    needs="R",
)
def test_restart_policies(kube: Client, namespace: str) -> None:
    """The container fails on its first run, succeeds on its second, and keeps running on its
    third.
    """
    command = "echo >> /runs/count; case $(wc -l < /runs/count) in 1) exit 1;; 2) exit 0;; esac; sleep 3600"
    mounts = [{"name": "runs", "mountPath": "/runs"}]
    spec = pod(
        container(command, volumeMounts=mounts),
        volumes=[{"name": "runs", "emptyDir": {"medium": "Memory"}}],
    )
    wanted = {
        "Always": ("Running", 2, "running", "True"),
        "OnFailure": ("Succeeded", 1, "terminated", "False"),
        "Never": ("Failed", 0, "terminated", "False"),
    }
    for policy in wanted:
        body = {"metadata": {"name": policy.lower()}, "spec": {**spec, "restartPolicy": policy}}
        kube.create(pods(namespace), body)

    def look() -> bool:
        for policy, expected in wanted.items():
            found = kube.get(f"{pods(namespace)}/{policy.lower()}")
            ready = condition(found, "Ready")["status"]
            (state,) = status(found)["state"]
            assert (
                found["status"]["phase"],
                status(found)["restartCount"],
                state,
                ready,
            ) == expected, found["status"]
        return True

    eventually(look, "each has ended as its policy says", within=90)


@upstream_cases(
    ("fields", "wanted"),
    (
        "[sig-node] Containers should use the image defaults if command and args are blank [Conformance] [NodeConformance]",
        {},
        "Paused",
    ),
    (
        "[sig-node] Containers should be able to override the image's default arguments (container cmd) [Conformance] [NodeConformance]",
        {"args": ["entrypoint-tester", "own"]},
        "agnhost entrypoint-tester own]",
    ),
    (
        "[sig-node] Containers should be able to override the image's default command (container entrypoint) [Conformance] [NodeConformance]",
        {"command": ["echo", "own command"]},
        "own command",
    ),
    (
        "[sig-node] Containers should be able to override the image's default command and arguments [Conformance] [NodeConformance]",
        {"command": ["echo", "own"], "args": ["arguments"]},
        "own arguments",
    ),
    needs="R",
)
def test_command_of_the_image(kube: Client, namespace: str, fields: Json, wanted: str) -> None:
    spec = pod({"name": "main", "image": AGNHOST, **fields}, restartPolicy="Never")
    kube.create(pods(namespace), {"metadata": {"name": "a"}, "spec": spec})
    eventually(lambda: log(kube, namespace, "a").strip().endswith(wanted), f"it says {wanted!r}")


@upstream_cases(
    ("policy", "phase"),
    (
        "[sig-node] InitContainer should invoke init containers on a RestartNever pod [Conformance] [NodeConformance]",
        "Never",
        "Succeeded",
    ),
    (
        "[sig-node] InitContainer should invoke init containers on a RestartAlways pod [Conformance] [NodeConformance]",
        "Always",
        "Running",
    ),
    needs="P",
)
def test_init_containers(kube: Client, namespace: str, policy: str, phase: str) -> None:
    before = [container("true") | {"name": name} for name in ("first", "second")]
    main = container("true" if policy == "Never" else "sleep 3600")
    spec = pod(main, initContainers=before, restartPolicy=policy)
    kube.create(pods(namespace), {"metadata": {"name": "a"}, "spec": spec})
    eventually(
        lambda: kube.get(f"{pods(namespace)}/a")["status"]["phase"] == phase, f"the pod has {phase}"
    )
    found = kube.get(f"{pods(namespace)}/a")
    assert condition(found, "Initialized")["status"] == "True"
    ends = [
        (one["name"], one["state"]["terminated"]["exitCode"])
        for one in found["status"]["initContainerStatuses"]
    ]
    assert ends == [("first", 0), ("second", 0)]


@upstream_cases(
    ("policy", "commands", "phase", "restarts", "left"),
    (
        "[sig-node] InitContainer should not start app containers and fail the pod if init containers fail on a RestartNever pod [Conformance] [NodeConformance]",
        "Never",
        ("true", "false"),
        "Failed",
        0,
        "[second]",
    ),
    (
        "[sig-node] InitContainer should not start app containers if init containers fail on a RestartAlways pod [Conformance] [NodeConformance]",
        "Always",
        ("false", "true"),
        "Pending",
        2,
        "[first second]",
    ),
    needs="P",
)
def test_init_container_fails(
    kube: Client,
    namespace: str,
    policy: str,
    commands: tuple[str, str],
    phase: str,
    restarts: int,
    left: str,
) -> None:
    before = [
        container(command) | {"name": name}
        for name, command in zip(("first", "second"), commands, strict=True)
    ]
    spec = pod(initContainers=before, restartPolicy=policy)
    kube.create(pods(namespace), {"metadata": {"name": "a"}, "spec": spec})

    def look() -> Json:
        found = kube.get(f"{pods(namespace)}/a")
        failed = found["status"]["initContainerStatuses"][commands.index("false")]
        assert "terminated" in {**failed["state"], **failed.get("lastState", {})}, failed
        assert (found["status"]["phase"], failed["restartCount"] >= restarts) == (phase, True), (
            found["status"]
        )
        return found

    found = eventually(look, "the init container has failed for good", within=90)
    initialized = condition(found, "Initialized")
    assert (initialized["status"], initialized["reason"]) == ("False", "ContainersNotInitialized")
    assert initialized["message"] == f"containers with incomplete status: {left}"
    assert status(found)["state"]["waiting"]["reason"] == "PodInitializing"


@pytest.mark.upstream(
    "[sig-node] Kubelet when scheduling a busybox command in a pod should print the output to logs [Conformance] [NodeConformance]",
    needs="P",
)
def test_log(kube: Client, namespace: str) -> None:
    kube.create(
        pods(namespace),
        {"metadata": {"name": "a"}, "spec": pod(container("echo Hello World; sleep 3600"))},
    )
    eventually(lambda: log(kube, namespace, "a") == "Hello World\n", "the log has it")


@pytest.mark.upstream(
    "[sig-node] Kubelet when scheduling a busybox command that always fails in a pod should have an terminated reason [Conformance] [NodeConformance]",
    needs="P",
)
def test_reason_of_failure(kube: Client, namespace: str) -> None:
    ended = finish(kube, namespace, pod(container("exit 3")), "Failed")
    terminated = status(ended)["state"]["terminated"]
    assert (terminated["exitCode"], terminated["reason"]) == (3, "Error")


@pytest.mark.upstream(
    "[sig-node] Kubelet when scheduling a busybox command that always fails in a pod should be possible to delete [Conformance] [NodeConformance]",
    needs="P",
)
def test_failing_pod_deleted(kube: Client, namespace: str) -> None:
    path = f"{pods(namespace)}/a"
    kube.create(pods(namespace), {"metadata": {"name": "a"}, "spec": pod(container("false"))})
    eventually(lambda: status(kube.get(path)).get("restartCount", 0) > 0, "it has failed")
    kube.delete(path)
    eventually(lambda: not kube.exists(path), "it is gone")


def ephemeral(name: str) -> Json:
    return container(f"echo {name} is here; sleep 3600") | {"name": name}


def check_speaks(kube: Client, namespace: str, name: str) -> None:
    said = f"{name} is here\n"
    eventually(
        lambda: log(kube, namespace, "a", container=name) == said,
        f"the ephemeral container {name} runs",
    )


@pytest.mark.upstream(
    "[sig-node] Ephemeral Containers will start an ephemeral container in an existing pod [Conformance] [NodeConformance]",
    needs="P",
)
def test_ephemeral_container(kube: Client, namespace: str) -> None:
    start(kube, namespace, "a", pod())
    path = f"{pods(namespace)}/a/ephemeralcontainers"
    kube.patch(path, {"spec": {"ephemeralContainers": [ephemeral("debugger")]}}, "strategic")
    check_speaks(kube, namespace, "debugger")
    found = f"{pods(namespace)}/a"
    eventually(
        lambda: "running" in status(kube.get(found), "ephemeralContainerStatuses")["state"],
        "it is said to run",
    )


@pytest.mark.upstream(
    "[sig-node] Ephemeral Containers should update the ephemeral containers in an existing pod [Conformance] [NodeConformance]",
    needs="P",
)
def test_second_ephemeral_container(kube: Client, namespace: str) -> None:
    start(kube, namespace, "a", pod())
    path = f"{pods(namespace)}/a"
    kube.patch(
        f"{path}/ephemeralcontainers",
        {"spec": {"ephemeralContainers": [ephemeral("first")]}},
        "strategic",
    )
    check_speaks(kube, namespace, "first")
    assert [one["name"] for one in kube.get(path)["spec"]["ephemeralContainers"]] == ["first"]
    kube.update_on_conflict(
        path,
        lambda found: found["spec"]["ephemeralContainers"].append(ephemeral("second")),
        "/ephemeralcontainers",
    )
    check_speaks(kube, namespace, "second")
    assert [one["name"] for one in kube.get(path)["spec"]["ephemeralContainers"]] == [
        "first",
        "second",
    ]


def received(kube: Client, path: str, protocol: str) -> list[bytes]:
    """Open a WebSocket and return the messages received until the server closes it."""
    key = {
        "sec-websocket-key": base64.b64encode(b"conformance test").decode(),
        "sec-websocket-version": "13",
    }
    asked = {
        "host": urlsplit(kube.server).netloc,
        "connection": "Upgrade",
        "upgrade": "websocket",
        "sec-websocket-protocol": protocol,
    }
    headers = "".join(
        f"{name}: {value}\r\n" for name, value in {**kube.headers, **asked, **key}.items()
    )
    with kube.connect() as connection, connection.makefile("rb") as stream:
        connection.sendall(f"GET {path} HTTP/1.1\r\n{headers}\r\n".encode())
        answer = list(iter(lambda: stream.readline().strip().lower(), b""))
        assert b" 101 " in answer[0] and f"sec-websocket-protocol: {protocol}".encode() in answer, (
            answer
        )
        messages: list[bytes] = []
        while True:
            kind, size = stream.read(2)
            size = (
                int.from_bytes(stream.read({126: 2, 127: 8}[size]), "big") if size > 125 else size
            )
            message = stream.read(size)
            if kind & 15 == 8:
                return messages
            messages += [message] * (kind & 15 < 3)


@pytest.mark.upstream(
    "[sig-node] Pods should support remote command execution over websockets [Conformance] [NodeConformance]",
    needs="P",
)
def test_command_over_websocket(kube: Client, namespace: str) -> None:
    start(kube, namespace, "a", pod())
    query = "command=echo&command=remote+execution&stdout=1&stderr=1&container=main"
    messages = received(kube, f"{pods(namespace)}/a/exec?{query}", "channel.k8s.io")
    assert (
        b"".join(message[1:] for message in messages if message[:1] == b"\x01")
        == b"remote execution\n"
    )


@pytest.mark.upstream(
    "[sig-node] Pods should support retrieving logs from the container over websockets [Conformance] [NodeConformance]",
    needs="P",
)
def test_log_over_websocket(kube: Client, namespace: str) -> None:
    start(kube, namespace, "a", pod(container("echo container is alive; sleep 3600")))
    eventually(lambda: log(kube, namespace, "a"), "the log has something")
    messages = received(kube, f"{pods(namespace)}/a/log?container=main", "binary.k8s.io")
    assert b"".join(messages) == b"container is alive\n"


@upstream_cases(
    ("hook", "how"),
    (
        "[sig-node] Container Lifecycle Hook when create a pod with lifecycle hook should execute poststart exec hook properly [Conformance] [NodeConformance]",
        "postStart",
        "exec",
    ),
    (
        "[sig-node] Container Lifecycle Hook when create a pod with lifecycle hook should execute poststart http hook properly [Conformance] [NodeConformance]",
        "postStart",
        "httpGet",
    ),
    (
        "[sig-node] Container Lifecycle Hook when create a pod with lifecycle hook should execute prestop exec hook properly [Conformance] [NodeConformance]",
        "preStop",
        "exec",
    ),
    (
        "[sig-node] PreStop should call prestop when killing a pod [Conformance]",
        "preStop",
        "exec",
    ),
    (
        "[sig-node] Container Lifecycle Hook when create a pod with lifecycle hook should execute prestop http hook properly [Conformance] [NodeConformance]",
        "preStop",
        "httpGet",
    ),
    needs="N",
)
def test_hooks(kube: Client, namespace: str, hook: str, how: str) -> None:
    """The lifecycle hook sends a request that another pod receives."""
    address = start(kube, namespace, "server", pod(server(8080)))["status"]["podIP"]
    call = f"import urllib.request; urllib.request.urlopen('http://{address}:8080/{hook}')"
    handlers: Json = {
        "exec": {"command": ["python3", "-c", call]},
        "httpGet": {"host": address, "port": 8080, "path": f"/{hook}"},
    }
    hooked = {**TIDY, "lifecycle": {hook: {how: handlers[how]}}}
    start(kube, namespace, "a", pod(hooked, terminationGracePeriodSeconds=20))
    if hook == "preStop":
        assert f"GET /{hook}" not in log(kube, namespace, "server")
        kube.delete(f"{pods(namespace)}/a")
    eventually(lambda: f"GET /{hook}" in log(kube, namespace, "server"), "the server was called")
