"""Plans for a copy-on-write view of the node's files."""

import posixpath

import pytest

from podling.node.runtime.shim.isolation import mount_plan
from podling.node.runtime.shim.isolation.mount_plan import NodeFiles, NodeTree
from podling.node.runtime.shim.protocol import ProcessSpec

KINDS = {
    **dict.fromkeys(("/", "/home", "/home/a", "/home/a/venv", "/home/b"), "directory"),
    **dict.fromkeys(("/proc", "/tmp", "/tmp/venv"), "directory"),
    "/bin": "link",
    "/home/note": "file",
}
OWN = "empty /run, empty /tmp"


@pytest.mark.parametrize(
    ("in_user_namespace", "mounts", "files", "steps"),
    [
        (False, {}, NodeFiles(), f"overlay /, {OWN}"),
        (False, {"/home": "xfs", "/home/a": "nfs4", "/home/b": "overlay"}, NodeFiles(),
         f"overlay /, overlay /home, read_only /home/a, {OWN}"),
        (False, {"/home/a": "overlay"}, NodeFiles(shown=("/home/a/venv",)),
         f"overlay /, overlay /home/a, {OWN}"),
        (True, {}, NodeFiles(), f"empty /, link /bin, overlay /home, {OWN}"),
        (True, {"/home/a": "nfs4"}, NodeFiles(),
         "empty /, link /bin, empty /home, read_only /home/a, overlay /home/b, "
         f"read_only /home/note, {OWN}"),
        (False, {}, NodeFiles("/home/a", ("/home/a", "/home/a/venv", "/home/b", "/tmp")),
         f"overlay /, {OWN}, empty /home/a, overlay /home/a/venv"),
        (False, {}, NodeFiles("/tmp/venv/keys", ("/tmp/venv",)),
         f"overlay /, {OWN}, overlay /tmp/venv, empty /tmp/venv/keys"),
        (False, {}, NodeFiles("/tmp/venv", ("/tmp/venv",)), f"overlay /, {OWN}"),
    ],
)  # fmt: skip
def test_plan(
    in_user_namespace: bool, mounts: dict[str, str], files: NodeFiles, steps: str
) -> None:
    def entries(directory: str) -> list[str]:
        return [
            name for parent, name in map(posixpath.split, KINDS) if parent == directory and name
        ]

    tree = NodeTree({"/": "ext4", "/proc": "proc", **mounts}, KINDS.get, entries, in_user_namespace)
    assert ", ".join(f"{s.action} {s.path}" for s in mount_plan.plan(tree, files)) == steps


def test_programs_in_tmp_are_shown_and_plain_arguments_are_not() -> None:
    argv = ("/tmp/run", "/tmp/app.py", "/tmp/healthy", "/tmp/../etc/x")
    spec = ProcessSpec(argv, {"PYTHONPATH": "/lib:/tmp/lib/a", "OUT": "/tmp/out"}, "/tmp")
    shown = mount_plan.programs_in_tmp(spec, lambda _: True)
    assert shown == {"/tmp/run", "/tmp/app.py", "/tmp/lib"}
