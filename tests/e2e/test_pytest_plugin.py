"""The fixtures that the pytest plugin gives its users."""

import pytest

from podling.kube import kinds
from podling.kube.objects import meta
from podling.testing.cluster import KubectlError, TestCluster

pytestmark = pytest.mark.e2e


async def test_a_namespace_is_filled_and_deleted_without_kubectl(
    podling_cluster: TestCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PATH", "")
    monkeypatch.setattr("sys.executable", "/nowhere/python")
    async with podling_cluster.client() as client:
        with podling_cluster.namespace() as namespace:
            await client.get(kinds.SERVICE_ACCOUNT, "default", namespace.name)
            await client.get(kinds.CONFIG_MAP, "kube-root-ca.crt", namespace.name)
            with pytest.raises(KubectlError, match="pip install"):
                namespace.kubectl("get", "pods")
        left = (await client.list(kinds.NAMESPACE)).items
    assert namespace.name not in [meta.name(each) for each in left if not meta.is_deleting(each)]
