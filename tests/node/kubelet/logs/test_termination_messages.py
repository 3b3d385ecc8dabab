"""What the end of a container tells: its message, and whether it lacked user IDs."""

from pathlib import Path

import pytest

from podling.node.cripb import api_pb2 as cri
from podling.node.isolation_levels import Feature
from podling.node.kubelet.logs.missing_ids import MissingIds
from podling.node.kubelet.logs.termination_messages import TerminationMessages
from tests.node.kubelet.builders import UID, container_spec, exited, pod, running, runtime

FALLBACK = "FallbackToLogsOnError"
SPEC = container_spec(terminationMessagePath="/end")


def log(directory: Path, text: str) -> str:
    (directory / "log").write_text(f"T stdout F first\nT stdout F {text}\n")
    return str(directory / "log")


def test_each_attempt_gets_an_empty_file_that_any_user_may_write(tmp_path):
    messages = TerminationMessages(tmp_path)
    path = tmp_path / f"pods/{UID}/containers/app/2"
    assert messages.mount(pod(), container_spec(), 2) == []
    for _ in range(2):
        (mount,) = messages.mount(pod(), SPEC, 2)
        assert mount == cri.Mount(container_path="/end", host_path=str(path))
        assert (path.read_text(), path.stat().st_mode & 0o777) == ("", 0o666)
        path.write_text("old")
    assert path.parent.stat().st_mode & 0o777 == 0o755


def test_a_finished_pod_keeps_only_the_files_with_a_message(tmp_path):
    messages = TerminationMessages(tmp_path)
    top = tmp_path / f"pods/{UID}/containers"
    for name, attempt in ("app", 0), ("app", 1), ("other", 0):
        messages.mount(pod(), {**SPEC, "name": name}, attempt)
    (top / "app/1").write_text("why")
    messages.discard_empty(UID)
    assert sorted(top.rglob("*")) == [top / "app", top / "app/1"]
    (top / "app/1").write_text("")
    for _ in range(2):
        messages.discard_empty(UID)
        assert not top.exists()


@pytest.mark.parametrize(
    ("written", "code", "policy", "expected"),
    [
        ("own", 1, FALLBACK, "own"),
        ("", 1, FALLBACK, "first\nlast\n"),
        ("", 0, FALLBACK, ""),
        ("", 1, "File", ""),
        pytest.param("ab" + "c" * 4095, 0, "File", "b" + "c" * 4095, id="long"),
    ],
)
def test_the_log_stands_in_only_for_a_failure_without_a_message(
    tmp_path, written, code, policy, expected
):
    messages = TerminationMessages(tmp_path)
    owner = pod(container={"terminationMessagePolicy": policy})
    for attempt in (0, 1):
        Path(messages.mount(owner, SPEC, attempt)[0].host_path).write_text(written)
    ended = {"code": code, "log_path": log(tmp_path, "last")}
    others = running("app", 1), exited("stray", **ended)
    found = messages.add_to(owner, runtime(exited(**ended), *others))
    assert found == runtime(exited(**ended, message=expected), *others)


@pytest.mark.parametrize(
    ("text", "told"),
    [
        ("chown: /data: Invalid argument", True),
        ("setgroups: Operation not permitted", True),
        ('error: failed switching to "redis": invalid argument', True),
        ("chown: /data: No such file or directory", False),
        ("mount: Operation not permitted", False),
    ],
)
def test_a_lack_of_ids_is_told_once_for_each_failed_container(tmp_path, text, told):
    ids = MissingIds()
    path = log(tmp_path, text)
    lacking = [Feature.SUPPLEMENTAL_GROUPS]
    parts = [exited("a", 0, 1, log_path=path), exited("done", log_path=path)]
    parts.append(running(exit_code=1, log_path=path))
    for other in ([], [*lacking, Feature.NAMESPACES]):
        assert list(ids.new_failures(runtime(*parts), other)) == []
    assert list(ids.new_failures(runtime(*parts), lacking)) == ["a"] * told
    parts.append(exited("b", 0, 1, log_path=path))
    assert list(ids.new_failures(runtime(*parts), lacking)) == ["b"] * told
