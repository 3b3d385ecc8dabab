"""What containers see and may do, on a node that is root and on one that is an ordinary user."""

import json
import os
import signal
import tempfile
from collections.abc import AsyncIterator, Iterator
from itertools import count
from pathlib import Path
from typing import Any

import grpc.aio
import pytest

from podling.node.cripb import api_pb2 as cri
from podling.node.runtime.shim import process_table
from tests import abilities
from tests.node.runtime.launched import ShimProcess, marked
from tests.node.runtime.served import Node
from tests.node.runtime.streaming.sessions import connected
from tests.waiting import until

pytestmark = pytest.mark.also_as_root

NUMBERS = count()
OWN_PIDS = {"pid": cri.CONTAINER}
DEFAULT_SECCOMP = {"profile_type": cri.SecurityProfile.RuntimeDefault}
ONLY_FOR_ROOT = {"ipc_sysctls", "privileges", "supplemental_groups", "user_namespace"}
LACKING = {"root": (), "no-sys-admin": {"privileges", "user_namespace"}, "rootless": ONLY_FOR_ROOT}


@pytest.fixture(
    scope="module",
    params=["root", pytest.param("no-sys-admin", marks=pytest.mark.release), "rootless"],
)
def shim(request: pytest.FixtureRequest) -> Iterator[ShimProcess]:
    abilities.require(abilities.PRIVATE_MOUNTS)
    if request.param != "rootless":
        abilities.require(abilities.OTHER_USERS)
    # Outside /tmp, so that the upper layers lie in a lower one, as they do in a home directory.
    with tempfile.TemporaryDirectory(prefix="pr-", dir="/var/tmp") as path:
        launched = ShimProcess(Path(path), hidden=path)
        assert launched.start(request.param, "no-cgroups"), launched.errors()
        yield launched
        launched.close()


@pytest.fixture
async def node(shim: ShimProcess) -> AsyncIterator[Node]:
    served = Node(shim.state_dir.parent, shim)
    await served.start()
    try:
        yield served
    finally:
        for each in (await served.cri.ListPodSandbox(cri.ListPodSandboxRequest())).items:
            await served.cri.RemovePodSandbox(cri.RemovePodSandboxRequest(pod_sandbox_id=each.id))
        await served.stop()


@pytest.fixture
def require(request):
    """Return a function that skips the test if this kind of shim is not meant to have a feature."""
    lacking = LACKING[request.node.callspec.params["shim"]]

    def skip_without(feature):
        if feature in lacking:
            pytest.skip("a shim with fewer privileges lacks this feature by design")
        if feature in LACKING["rootless"]:
            abilities.require(abilities.CONTAINERS)

    return skip_without


async def new_sandbox(node: Node, level: str = "", sysctls: Any = None, **namespaces: int) -> str:
    linux = {"security_context": {"namespace_options": OWN_PIDS | namespaces}, "sysctls": sysctls}
    return await node.sandbox(f"pod-{next(NUMBERS)}", level, linux=linux)


async def start(node: Node, sandbox: str, script: str, security: Any = None, **values: Any) -> str:
    name = f"c{next(NUMBERS)}"
    container = await node.create(
        sandbox, "sh", "-c", f"exec 2>&1; {script}", metadata={"name": name}, log_path=name,
        linux={"security_context": security}, **values,
    )  # fmt: skip
    await node.start_container(container)
    return container


async def output(node: Node, sandbox: str, script: str, security: Any = None, **values: Any) -> str:
    status = await node.ended(await start(node, sandbox, script, security, **values))
    lines = (node.folder / status.log_path).read_text().splitlines()
    return " ".join(word for line in lines for word in line.split()[3:])


async def execute(node: Node, container: str, script: str) -> str:
    request = cri.ExecSyncRequest(container_id=container, cmd=["sh", "-c", f"exec 2>&1; {script}"])
    return " ".join((await node.cri.ExecSync(request)).stdout.decode().split())


async def sleeper(node: Node, sandbox: str, script: str) -> tuple[str, str]:
    """A container whose script has reached the `sleep` at `{}`, and that one's command line."""
    seconds = f"60{next(NUMBERS)}.{os.getpid()}"
    container = await start(node, sandbox, script.format(f"sleep {seconds}"))
    await until(lambda: marked(f"sleep\0{seconds}"), "the container to sleep")
    return container, f"sleep\0{seconds}"


@pytest.mark.release
async def test_the_nodes_files_are_copy_on_write(node: Node) -> None:
    paths = [f"{top}/{node.folder.name}" for top in ("", "/etc", "/var/log", "/tmp", "/run")]
    listed, sandbox = " ".join(paths), await new_sandbox(node)
    script = f"ls {node.folder} 2>/dev/null; test -s /etc/passwd && touch {listed} ~/a && pwd"
    assert await output(node, sandbox, script) == "/pod"
    assert not any(map(os.path.exists, paths))
    assert await output(node, sandbox, f"ls {listed} a 2>/dev/null") == ""


@pytest.mark.ci
async def test_volumes_are_at_their_paths_in_a_read_only_root(node: Node) -> None:
    volume = node.folder / "volume"
    volume.mkdir()
    volume.chmod(0o777)
    targets = ("/data", "/usr/share/doc/a/b", "/var/run/secrets/a", "/tmp")
    mounts = [{"host_path": str(volume), "container_path": path} for path in targets]
    mounts.append({"host_path": str(volume), "container_path": "/data/ro", "readonly": True})
    script = f"for d in {' '.join(targets)} /data/ro / /etc /run ~; do echo x >> $d/x; done"
    said = await output(
        node, await new_sandbox(node), script, {"readonly_rootfs": True}, mounts=mounts
    )
    assert said.count("Read-only file system") == 5, said
    assert (volume / "x").read_text() == "x\n" * 4


@pytest.mark.parametrize(
    ("feature", "security", "script", "expected"),
    [
        ("", {}, "getent -s files hosts $(hostname) | cut -c-8", "127.1.65"),
        ("", {}, "cat /proc/keys; ls /sys/firmware; grep -c '/sys proc ro' /proc/mounts", "1"),
        ("", {"run_as_user": {"value": 7}, "run_as_group": {"value": 8}},
         "id -u; touch ~/a /tmp/a; id -g > /dev/stdout", "7 8"),
        ("", {"run_as_user": {"value": 0}, "capabilities": {"drop_capabilities": ["ALL"]}},
         "grep -cE 'Cap(Eff|Bnd):.0{16}' /proc/self/status", "2"),
        ("", {}, "cat /etc/shadow 2>&- | wc -c", "0"),
        ("", {"no_new_privs": True}, "grep NoNewPrivs /proc/self/status", "NoNewPrivs: 1"),
        ("seccomp", {"seccomp": DEFAULT_SECCOMP}, "unshare -U true 2>&- || echo denied", "denied"),
        ("supplemental_groups", {"run_as_user": {"value": 7}, "supplemental_groups": [5]},
         "id -G", "0 5"),
        ("privileges", {"privileged": True}, "mount -t tmpfs a /srv && ls /dev/kmsg", "/dev/kmsg"),
    ],
)  # fmt: skip
async def test_the_security_context_holds_for_containers_and_their_commands(
    node: Node, require, feature: str, security: Any, script: str, expected: str
) -> None:
    require(feature)
    sandbox = await new_sandbox(node)
    assert await output(node, sandbox, script, security) == expected
    assert await execute(node, await start(node, sandbox, "sleep 60", security), script) == expected


@pytest.mark.parametrize("level", ["process", "sandboxed"])
async def test_a_localhost_seccomp_profile_is_applied(node: Node, level: str) -> None:
    rule = {"names": ["mkdir", "mkdirat", "unknown"], "action": "SCMP_ACT_ERRNO", "errnoRet": 28}
    path = node.folder / "profile.json"
    path.write_text(json.dumps({"defaultAction": "SCMP_ACT_ALLOW", "syscalls": [rule]}))
    security = {"seccomp": {"profile_type": "Localhost", "localhost_ref": str(path)}}
    assert "No space left" in await output(
        node, await new_sandbox(node, level), "mkdir a", security
    )


@pytest.mark.parametrize(
    ("level", "values", "message"),
    [
        ("gvisor", {}, 'no runtime handler "gvisor": this node offers process, sandboxed'),
        ("", {"security": {"run_as_username": "web"}}, "no image in which to look up"),
        ("", {"security": {"apparmor_profile": "localhost/a"}}, "AppArmor"),
        ("process", {"security": {"readonly_rootfs": True}}, "no read-only root"),
        ("", {"security": {"seccomp": {"profile_type": "Localhost", "localhost_ref": "/gone"}}},
         'cannot load seccomp profile "/gone"'),
        ("", {"mounts": [{"host_path": "/etc/passwd", "container_path": "/usr"}]}, "is a file"),
    ],
)  # fmt: skip
async def test_what_cannot_be_done_is_refused(
    node: Node, level: str, values: Any, message: str
) -> None:
    with pytest.raises(grpc.aio.AioRpcError, match=message):
        await start(node, await new_sandbox(node, level), "true", **values)


@pytest.mark.parametrize(
    ("namespaces", "with_pod", "with_node"),
    [
        ({}, {"ipc", "uts"}, set()),
        ({"pid": cri.POD}, {"ipc", "uts", "pid"}, set()),
        ({"pid": cri.NODE, "ipc": cri.NODE}, {"ipc", "uts", "pid"}, {"ipc", "pid"}),
    ],
)
async def test_namespaces_are_shared_as_requested_and_daemons_end(
    node: Node, namespaces: Any, with_pod: set[str], with_node: set[str]
) -> None:
    paths = [f"/proc/self/ns/{name}" for name in ("ipc", "uts", "pid", "mnt")]
    script, sandbox = f"readlink {' '.join(paths)}", await new_sandbox(node, **namespaces)
    first, daemon = await sleeper(node, sandbox, "(env -i setsid {} &); exec sleep 60")
    own = set((await execute(node, first, script)).split())
    second = (await output(node, sandbox, script)).split()
    assert {each[:3] for each in own.intersection(second)} == with_pod
    assert {each[:3] for each in own.intersection(map(os.readlink, paths))} == with_node
    assert marked(daemon)
    await node.cri.StopContainer(cri.StopContainerRequest(container_id=first, timeout=30))
    assert (await node.status(first)).exit_code == 128 + signal.SIGTERM
    assert not marked(daemon)


async def test_an_init_that_waits_for_its_signal_gets_it(node: Node) -> None:
    waits = "from signal import *; pthread_sigmask(0, [15]); open('a', 'w'); exit(sigwait([15]))"
    container = await start(node, await new_sandbox(node), f'exec python3 -c "{waits}"')
    await execute(node, container, "until test -e a && grep -q '(sleep' /proc/1/status; do :; done")
    await node.cri.StopContainer(cri.StopContainerRequest(container_id=container, timeout=30))
    assert (await node.status(container)).exit_code == 15


async def test_a_signal_is_not_lost_while_it_is_blocked(node: Node) -> None:
    """As shells block it around each fork."""
    program = """from signal import *
pthread_sigmask(SIG_BLOCK, [15]); open('a', 'w')
while not sigpending(): pass
pthread_sigmask(SIG_UNBLOCK, [15]); pause()"""
    container = await start(node, await new_sandbox(node), f'exec python3 -c "{program}"')
    await execute(node, container, "until test -e a; do :; done")
    await node.cri.StopContainer(cri.StopContainerRequest(container_id=container, timeout=20))
    assert (await node.status(container)).exit_code == 128 + signal.SIGTERM


async def test_the_terminal_of_a_command_is_the_containers(node: Node) -> None:
    container = await start(node, await new_sandbox(node), "sleep 60")
    request = cri.ExecRequest(container_id=container, cmd=["tty"], stdout=True, tty=True)
    async with connected((await node.cri.Exec(request)).url) as session:
        await session.status()
        assert session.heard[1].split() == [b"/dev/pts/0"]


async def test_shared_memory_is_the_pods_and_outlives_containers(node: Node) -> None:
    sandbox = await new_sandbox(node)
    await output(node, sandbox, "touch /dev/shm/a")
    assert await output(node, sandbox, "ls /dev/shm") == "a"
    assert await output(node, await new_sandbox(node), "ls /dev/shm") == ""


async def test_a_debug_container_sees_its_target(node: Node) -> None:
    sandbox = await new_sandbox(node)
    target, _ = await sleeper(node, sandbox, "echo found > /a; exec {}")
    security = {"namespace_options": {"pid": cri.TARGET, "target_id": target}}
    assert await output(node, sandbox, "cat /proc/1/comm /proc/1/root/a", security) == "sleep found"


async def test_only_containers_of_the_same_user_see_each_others_files(node: Node) -> None:
    sandbox = await new_sandbox(node)
    user = {"run_as_user": {"value": 1000}}
    target = await start(node, sandbox, "echo found > /tmp/a; sleep 600", user)
    await execute(node, target, "until test -s /tmp/a; do :; done")
    debug = {"namespace_options": {"pid": cri.TARGET, "target_id": target}}
    script = "id -u; cat /proc/1/root/tmp/a 2>/dev/null"
    assert await output(node, sandbox, script, debug | user) == "1000 found"
    assert await output(node, sandbox, script, debug | {"run_as_user": {"value": 7}}) == "7"


async def test_a_pods_init_reveals_nothing_and_is_replaced_when_killed(node: Node) -> None:
    sandbox = await new_sandbox(node, pid=cri.POD)
    container, _ = await sleeper(node, sandbox, "exec {}")
    assert await execute(node, container, "ls /proc/1/root/ /proc/1/cwd/ | grep -c etc") == "0"
    (init,) = set(process_table.children(node.shim.process.pid)) & set(marked("cat\0"))
    os.kill(init, signal.SIGKILL)
    await node.ended(container)
    assert await output(node, sandbox, "echo $$") == "2"


async def test_sysctls_change_the_pod_only(node: Node, require) -> None:
    with pytest.raises(grpc.aio.AioRpcError, match="not namespaced for this pod"):
        await new_sandbox(node, sysctls={"kernel.ostype": "a"})
    require("ipc_sysctls")
    sandbox = await new_sandbox(node, sysctls={"kernel.msgmax": "4321"})
    assert await output(node, sandbox, "cat /proc/sys/kernel/msgmax") == "4321"
    assert await output(node, await new_sandbox(node), "cat /proc/sys/kernel/msgmax") != "4321"
    with pytest.raises(grpc.aio.AioRpcError, match="msgmax=many: Invalid argument"):
        await new_sandbox(node, sysctls={"kernel.msgmax": "many"})


async def test_root_of_a_user_namespace_owns_its_volumes_and_not_the_nodes_files(
    node: Node,
    require,
) -> None:
    require("user_namespace")
    volume, ids = node.folder / "mapped", [{"host_id": 1 << 28, "length": 65536}]
    volume.mkdir(0o700)
    sandbox = await new_sandbox(node, userns_options={"uids": ids, "gids": ids})
    mounts = [{"host_path": str(volume), "container_path": "/usr/share/data"}]
    script = "touch /usr/share/data/a ~/a; test -w /etc/passwd || cat /proc/1/uid_map > /dev/stdout"
    assert await output(node, sandbox, script, mounts=mounts) == "0 268435456 65536"
    assert (volume / "a").stat().st_uid == 0
    container = await start(node, sandbox, "sleep 60", {"run_as_user": {"value": 7}})
    assert await execute(node, container, "touch ~/a; stat -c %u ~/a /etc/passwd") == "7 65534"


async def test_root_cannot_change_the_mode_of_the_nodes_devices(node: Node, require) -> None:
    require("privileges")
    program = f"""import os
for path in '/dev/null', '/dev/urandom', '/dev/stdin':
    shared = os.stat(path).st_dev == {os.stat(os.devnull).st_dev}
    print(shared and not os.statvfs(path).f_flag & os.ST_RDONLY)"""
    script = f'python3 -c "{program}"; cat /dev/fd/0; mknod /dev/a c 1 3; cat /dev/a 2>&-; echo $?'
    security = {"capabilities": {"add_capabilities": ["MKNOD"]}}
    assert await output(node, await new_sandbox(node), script, security) == "False False False 1"


@pytest.mark.ci
async def test_the_shims_executable_cannot_be_the_command(node: Node) -> None:
    script = "ln -s /proc/self/exe link; echo '#! /pod/link -V' > script; chmod +x script; exec {}"
    container, _ = await sleeper(node, await new_sandbox(node), script)
    for command in ("/proc/self/exe", "/pod/script"):
        with pytest.raises(grpc.aio.AioRpcError, match="the runtime's own executable"):
            await node.cri.ExecSync(cri.ExecSyncRequest(container_id=container, cmd=[command]))


@pytest.mark.release
async def test_a_pod_without_a_network_namespace_cannot_capture_the_nodes_packets(
    node: Node,
    require,
) -> None:
    require("privileges")
    script = "python3 -c 'from socket import *; socket(AF_PACKET, SOCK_RAW)' 2>&-; echo $?"
    added = {"capabilities": {"add_capabilities": ["NET_RAW"]}}
    assert await output(node, await new_sandbox(node), script) == "1"
    assert await output(node, await new_sandbox(node), script, added) == "0"
    assert await output(node, await new_sandbox(node, network=cri.NODE), script) == "0"
