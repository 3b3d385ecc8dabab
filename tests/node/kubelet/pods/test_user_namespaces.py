"""Each pod with `hostUsers: false` has IDs of its own."""

from podling.node.cripb import api_pb2 as cri
from podling.node.kubelet.pods import user_namespaces
from tests.node.kubelet.builders import pod


def first_id(root, uid: str) -> int:
    config = cri.PodSandboxConfig()
    user_namespaces.UserNamespaces(root).apply_to_sandbox(pod(uid=uid, hostUsers=False), config)
    users = config.linux.security_context.namespace_options.userns_options
    mapping = {"host_id": users.uids[0].host_id, "container_id": 0, "length": 65536}
    assert users == cri.UserNamespace(mode=cri.POD, uids=[mapping], gids=[mapping])
    return mapping["host_id"]


def test_ranges_are_aligned_reserved_for_containers_and_differ_between_nodes(tmp_path):
    found = {first_id(tmp_path / uid, uid) for uid in "abcdef"}
    assert len(found) == 6
    assert all(each % 65536 == 0 and 0x0008_0000 <= each <= 0x6FFF_0000 for each in found)
    assert (tmp_path / "a/pods/a").stat().st_mode & 0o727 == 0o700


def test_a_pod_gets_the_next_free_range_and_keeps_it(tmp_path):
    found = []
    for other in "xyz":
        found.append(first_id(tmp_path, "a"))
        (tmp_path / "pods/a").rename(tmp_path / "pods" / other)
    assert found == [found[0] + 65536 * step for step in range(3)]
    assert [first_id(tmp_path, uid) for uid in "xyz"] == found


def test_a_record_that_a_crash_left_empty_is_written_again(tmp_path):
    first = first_id(tmp_path, "a")
    (tmp_path / "pods/a/userns").write_text("")
    assert first_id(tmp_path, "a") == first == int((tmp_path / "pods/a/userns").read_text())
