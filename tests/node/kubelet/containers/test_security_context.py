import pytest

from podling.node.cripb import api_pb2 as cri
from podling.node.kubelet.containers import security_context
from tests.node.kubelet.builders import container_spec, pod


@pytest.mark.parametrize(
    ("image", "problem"),
    [
        (cri.Image(), "image will run as root"),  # How containerd says that there is no USER.
        (cri.Image(uid={"value": 0}), "image will run as root"),
        (cri.Image(uid={"value": 1 << 32}), "invalid user id (4294967296)"),
        (cri.Image(uid={"value": -1}), "invalid user id (-1)"),
        (cri.Image(uid={"value": 1 << 31}), "invalid user id (2147483648)"),
        (cri.Image(username="web"), "non-numeric user (web)"),
        (cri.Image(uid={"value": 1000}), ""),
    ],
)
def test_run_as_non_root_takes_an_image_with_a_user_id(image: cri.Image, problem: str) -> None:
    spec = container_spec(securityContext={"runAsNonRoot": True})
    found = security_context.breaks_non_root(pod(container=spec), spec, image)
    assert problem in found
    assert bool(found) == bool(problem)
