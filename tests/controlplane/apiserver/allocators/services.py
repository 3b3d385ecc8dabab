"""Services, and the addresses and ports that they have claimed."""

from podling.controlplane.apiserver.allocators.service_addresses import CLAIMS
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.api import Api

SERVICES = "/api/v1/namespaces/default/services"


def service(name: str, **spec: object) -> Object:
    return {"metadata": {"name": name}, "spec": {"ports": [{"port": 80}], **spec}}


async def claimed(api: Api) -> set[str]:
    kvs = (await api.storage.list(CLAIMS, CLAIMS[:-1] + b"0")).kvs
    return {kv.key.decode().rpartition("/")[2] for kv in kvs} - {"127.9.0.1"}
