"""Pods.Exec, from a client to a process."""

import contextlib
import signal
from dataclasses import replace
from random import Random

import grpc
import pytest

from podling.controlplane.apiserver.audit.audit_log import AuditConfig
from podling.controlplane.apiserver.audit.log_file import LogFileConfig
from podling.controlplane.apiserver.frontends.grpc import pods
from podling.controlplane.clusterpb.cluster_pb2 import ExecRequest, ExecStart
from tests.controlplane.apiserver.api import CONFIG
from tests.controlplane.apiserver.audit.audit_log import Log, parse
from tests.controlplane.apiserver.frontends.grpc.clients import refused
from tests.controlplane.apiserver.frontends.grpc.pod_rig import (
    WEB,
    nothing_is_left,
    permit,
    pod_rig,
)
from tests.waiting import until

Code = grpc.StatusCode
MEBIBYTE = ExecRequest(stdin=bytes(1 << 20))


@pytest.fixture
async def rig(tmp_path):
    async with pod_rig(tmp_path) as made:
        yield made


def start(*command, **fields):
    return ExecRequest(start=ExecStart(**WEB | fields, command=command))


def shell(script, **fields):
    return start("sh", "-c", script, **fields)


async def run(stub, *requests):
    """Return the standard output, the standard error and the exit code."""
    *output, last = [each async for each in stub.Exec(iter(requests))]
    assert last.WhichOneof("content") == "exit_code"
    assert not any(each.HasField("exit_code") for each in output)
    streams = (b"".join(getattr(each, name) for each in output) for name in ("stdout", "stderr"))
    return *streams, last.exit_code


async def started(rig, script):
    """Return a call whose command runs, and whose input is open."""
    call, before = rig.pods.Exec(), len(rig.node.processes)
    await call.write(shell(script))
    await call.initial_metadata()
    await until(lambda: len(rig.node.processes) > before, "the command to start")
    return call


async def test_input_and_both_outputs_are_binary_and_the_exit_code_comes_last(rig):
    data = Random(1).randbytes(700_000)
    typed = [ExecRequest(stdin=piece) for piece in (data[:1], b"", data[1:])]
    script = r"cat; printf '\377\0' >&2; exit 3"
    assert await run(rig.pods, shell(script), *typed) == (data, b"\xff\0", 3)
    assert await run(rig.pods, start("echo", "", "a&b=c %", "é")) == (
        " a&b=c % é\n".encode(),
        b"",
        0,
    )
    await nothing_is_left(rig.node)


async def test_a_command_answers_while_its_input_is_open_and_may_end_before_it(rig):
    call = await started(rig, "read a; echo $a; read b; exit $b")
    await call.write(ExecRequest(stdin=b"hello\n"))
    assert (await call.read()).stdout == b"hello\n"
    await call.write(ExecRequest(stdin=b"7\n"))
    assert (await call.read()).exit_code == 7
    assert await call.code() == Code.OK
    await nothing_is_left(rig.node)


async def test_a_command_may_ignore_its_input(rig):
    assert await run(rig.pods, shell("echo done"), MEBIBYTE) == (b"done\n", b"", 0)
    await nothing_is_left(rig.node)


async def test_the_first_container_is_the_default(rig):
    for fields, expected in ({}, b"app-1\n"), ({"container": "side"}, b"side-1\n"):
        assert (await run(rig.pods, shell("echo $CONTAINER", **fields)))[0] == expected


async def test_a_bad_request_says_what_is_wrong_and_runs_nothing(rig):
    for requests, code, text in [
        ([], Code.INVALID_ARGUMENT, "the first request must have `start`"),
        ([ExecRequest(stdin=b"a")], Code.INVALID_ARGUMENT, "the first request must have `start`"),
        ([start()], Code.INVALID_ARGUMENT, "command is required"),
        ([start("a" * pods.COMMAND_MAX)], Code.INVALID_ARGUMENT, "longer than 64 KiB"),
        ([start("true", name="")], Code.INVALID_ARGUMENT, "namespace and name are required"),
        ([start("true", name="other")], Code.NOT_FOUND, '"other" not found'),
        ([start("true", container="x")], Code.INVALID_ARGUMENT, "container x is not valid"),
        ([start("no-such")], Code.INTERNAL, "No such file or directory: 'no-such'"),
    ]:
        found, status = await refused(run(rig.pods, *requests))
        assert (found, text in status["message"]) == (code, True), status
    assert not rig.node.processes


async def test_the_longest_command_reaches_the_pod(rig):
    word = "%" * (pods.COMMAND_MAX - 100)
    assert (await run(rig.pods, start("echo", word)))[0] == f"{word}\n".encode()


async def test_the_first_request_must_come_in_time(rig, monkeypatch):
    monkeypatch.setattr(pods, "START_SECONDS", 0.01)
    assert (await refused(rig.pods.Exec().read()))[0] == Code.DEADLINE_EXCEEDED


async def test_an_anonymous_caller_is_refused_before_its_first_request(tmp_path):
    async with pod_rig(tmp_path, allows=lambda _: False) as rig:
        assert (await refused(rig.pods.Exec().read()))[0] == Code.PERMISSION_DENIED


async def test_a_command_is_authorized_and_audited(tmp_path):
    log = Log(tmp_path / "audit.log")
    policy = parse({"level": "Metadata", "users": ["nobody"], "verbs": ["create"]})
    core = replace(CONFIG, audit=AuditConfig(file=LogFileConfig(log.path), policy=policy))
    async with pod_rig(tmp_path, core, lean=False) as rig:
        request = start("true", container="app")
        assert (await refused(run(rig.nobody, request)))[0] == Code.PERMISSION_DENIED
        await permit(rig.api, "nobody", "create", "pods/exec")
        assert await run(rig.nobody, request) == (b"", b"", 0)
    ended = [each for each in log.events() if each["stage"] == "ResponseComplete"]
    assert [each["responseStatus"]["code"] for each in ended] == [403, 101]
    assert ended[1]["requestURI"].endswith("&command=true")


@pytest.mark.ci
async def test_admission_sees_the_command_and_the_default_container(rig):
    group = "/apis/admissionregistration.k8s.io/v1"
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CONNECT"]}
    policy = {
        "matchConstraints": {"resourceRules": [rule | {"resources": ["pods/exec"]}]},
        "validations": [{"expression": "object.container != 'app' || object.command != ['id']"}],
    }
    binding = {"policyName": "a", "validationActions": ["Deny"]}
    for plural, spec in ("policies", policy), ("policybindings", binding):
        body = {"metadata": {"name": "a"}, "spec": spec}
        await rig.api.create(f"{group}/validatingadmission{plural}", body)
    await rig.api.reached()
    assert "denied request" in (await refused(run(rig.pods, start("id"))))[1]["message"]
    assert (await run(rig.pods, start("id", container="side")))[2] == 0


async def test_a_second_start_ends_the_call_and_kills_the_command(rig):
    call = await started(rig, "cat")
    await call.write(start("true"))
    assert (await refused(call.read()))[0] == Code.INVALID_ARGUMENT
    await nothing_is_left(rig.node)
    assert rig.node.processes[0].returncode == -signal.SIGKILL


async def test_a_request_that_cannot_be_decoded_ends_the_call(rig):
    call = rig.channel.stream_stream("/podling.cluster.v1.Pods/Exec")
    for before in [], [start("cat").SerializeToString()]:
        assert (await refused(call(iter([*before, b"\xff"])).read()))[0] == Code.INTERNAL
    await nothing_is_left(rig.node)


async def test_a_canceled_call_does_not_look_like_the_end_of_the_input(rig):
    for _ in range(5):
        call = await started(rig, "exec cat")
        await call.write(ExecRequest(stdin=b"half"))
        assert (await call.read()).stdout == b"half"
        call.cancel()
        await nothing_is_left(rig.node)
    assert {each.returncode for each in rig.node.processes} == {-signal.SIGKILL}


async def test_a_message_that_is_too_large_does_not_look_like_the_end_of_the_input(rig):
    call = await started(rig, "exec cat")
    with contextlib.suppress(grpc.RpcError):
        await call.write(ExecRequest(stdin=bytes(4 << 20)))
    assert await call.code() == Code.RESOURCE_EXHAUSTED
    await nothing_is_left(rig.node)
    assert rig.node.processes[0].returncode == -signal.SIGKILL


async def test_a_command_whose_node_is_down_is_unavailable(rig):
    await rig.node.kubelet.stop()
    assert (await refused(rig.pods.Exec(iter([start("true")])).read()))[0] == Code.UNAVAILABLE


async def test_a_command_whose_node_goes_away_is_unavailable(rig):
    call = await started(rig, "exec sleep 600")
    await rig.node.runtime.stop()
    assert (await refused(call.read()))[0] == Code.UNAVAILABLE
    await nothing_is_left(rig.node)


@pytest.mark.parametrize("trigger", ["input", "output"])
async def test_a_revoked_certificate_loses_its_command(tmp_path, trigger):
    revoked = set()
    core = replace(CONFIG, authentication=replace(CONFIG.authentication, revoked_groups=revoked))
    async with pod_rig(tmp_path, core) as rig:
        call = await started(rig, "until test -e go; do sleep 0.01; done; echo secret; cat")
        revoked.add("system:masters")
        if trigger == "input":
            await call.write(ExecRequest(stdin=b"a"))
        else:
            (tmp_path / "go").touch()
        assert (await refused(call.read()))[0] == Code.UNAUTHENTICATED
        await nothing_is_left(rig.node)


@pytest.mark.ci
async def test_unread_input_and_output_are_bounded_and_do_not_hide_a_cancellation(rig, tmp_path):
    sent = []

    async def requests():
        yield shell("while head -c 1048576 /dev/zero; do printf . >> printed; done")
        while True:
            sent.append(1)
            yield MEBIBYTE

    def mebibytes():
        moved = len(sent), printed.stat().st_size
        assert max(moved) < 1000, "it never stops, and would use up the machine's memory"
        return moved

    async def has_stopped():
        """A pause proves nothing on a busy machine, unless another command gets data through."""
        before = mebibytes()
        for _ in range(3):
            other = rig.pods.Exec(iter([shell("cat"), MEBIBYTE]))
            assert sum([len(each.stdout) async for each in other]) == len(MEBIBYTE.stdin)
        return all(before) and mebibytes() == before

    (printed := tmp_path / "printed").touch()
    call = rig.pods.Exec(requests())
    await until(has_stopped, "the input and the output to stop", lambda: str(mebibytes()))
    call.cancel()
    await nothing_is_left(rig.node)
