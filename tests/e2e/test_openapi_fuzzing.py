"""schemathesis on the server's own OpenAPI documents: no request is answered with 500."""

import contextlib
import os
import subprocess
from pathlib import Path

import pytest

from podling.kube import kinds
from podling.kube.objects import errors
from podling.tools.harness.cluster import TestCluster
from tests.controlplane.apiserver.custom_resources.definitions import definition
from tests.controlplane.apiserver.smallest import smallest

SCHEMATHESIS = Path(__file__).resolve().parents[2] / ".venv/schemathesis/bin/schemathesis"
FUZZING = Path(__file__).with_name("fuzzing")
EXAMPLES = os.environ.get("PODLING_FUZZ_EXAMPLES", "10")
"""Requests for each operation."""
TOKEN = "of-the-fuzzer"

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.foreign("schemathesis"),
    pytest.mark.timeout(3600),
    pytest.mark.skipif(not SCHEMATHESIS.exists(), reason="scripts/test-foreign installs it"),
    pytest.mark.podling(nodes=0, controllers="", static_tokens=f"{TOKEN},fuzzer,1,system:masters"),
]


async def create_objects(cluster: TestCluster, api_version: str) -> None:
    """One of each kind, for the requests that change one."""
    async with cluster.client() as client:
        for kind, row in zip(kinds.BUILT_IN, kinds.rows().values(), strict=True):
            if kind.api_version == api_version and "delete" in row["verbs"]:
                obj = definition() if kind == kinds.CUSTOM_RESOURCE_DEFINITION else smallest(kind)
                if kind == kinds.SERVICE_CIDR:
                    spare, _ = cluster.launcher.load().routed_service_blocks[-1]
                    obj = obj | {"spec": {"cidrs": [f"{spare}/24"]}}
                with contextlib.suppress(errors.AlreadyExists):  # in another version
                    await client.create(kind, obj, "default" if kind.namespaced else "")


@pytest.fixture(params=dict.fromkeys(kind.api_version for kind in kinds.BUILT_IN))
async def document(request: pytest.FixtureRequest, podling_cluster: TestCluster) -> str:
    """The path of the document of one group in one version."""
    await create_objects(podling_cluster, request.param)
    return f"/openapi/v3/{'apis' if '/' in request.param else 'api'}/{request.param}"


def test_no_request_is_a_server_error(
    podling_cluster: TestCluster, document: str, tmp_path: Path
) -> None:
    launcher = podling_cluster.launcher
    url, authority = launcher.load().api_url, launcher.layout.certificate("ca")
    done = subprocess.run(
        [
            SCHEMATHESIS, f"--config-file={FUZZING / 'schemathesis.toml'}", "run", url + document,
            f"--url={url}", f"--tls-verify={authority}", f"--header=Authorization: Bearer {TOKEN}",
            "--phases=fuzzing", f"--max-examples={EXAMPLES}",
        ],
        env=os.environ | {"SCHEMATHESIS_HOOKS": str(FUZZING / "hooks.py")},
        cwd=tmp_path,
        capture_output=True,
        text=True,
        check=False,
    )  # fmt: skip
    assert done.returncode == 0, (
        done.stdout + done.stderr + launcher.layout.log("replica-1").read_text()
    )
