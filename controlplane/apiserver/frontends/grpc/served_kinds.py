"""The call `Objects.Kinds`, which reads the discovery documents that REST serves."""

import orjson

from podling.controlplane.apiserver.api_core import ApiCore
from podling.controlplane.apiserver.frontends.grpc import rest_calls, whole_responses
from podling.controlplane.apiserver.heavy_work import CODING
from podling.controlplane.clusterpb import cluster_pb2
from podling.kube.client.discovery import AGGREGATED
from podling.kube.encoding import strict_json
from podling.kube.objects.meta import Object


async def served_kinds(core: ApiCore) -> cluster_pb2.KindsResponse:
    """Raises ApiError, which is ServiceUnavailable until the server knows the custom kinds."""
    response = cluster_pb2.KindsResponse()
    for path in ("/api", "/apis"):
        request = rest_calls.request("GET", path, headers={"accept": AGGREGATED})
        document = (await whole_responses.fetch(core, request)).body
        weight = strict_json.weigh(document) // CODING
        await core.heavy.run(weight, _add_groups, response, document)
    return response


def _add_groups(response: cluster_pb2.KindsResponse, document: bytes) -> None:
    for group in orjson.loads(document)["items"]:
        seen: set[str] = set()
        for version in group["versions"]:  # They are in the order of preference.
            api_version = f"{group['metadata'].get('name', '')}/{version['version']}".lstrip("/")
            if version["freshness"] == "Stale":
                response.warnings.append(f"the aggregated API {api_version} does not answer")
                continue
            for resource in version["resources"]:
                # An aggregated server may list subresources whose parent is no kind.
                if resource["responseKind"]["kind"]:
                    is_first = resource["resource"] not in seen
                    response.kinds.append(_served(api_version, resource, preferred=is_first))
                    seen.add(resource["resource"])


def _served(api_version: str, resource: Object, *, preferred: bool) -> cluster_pb2.ServedKind:
    return cluster_pb2.ServedKind(
        kind=cluster_pb2.Kind(api_version=api_version, kind=resource["responseKind"]["kind"]),
        resource=resource["resource"],
        namespaced=resource["scope"] == "Namespaced",
        verbs=sorted(resource["verbs"]),
        subresources=[part["subresource"] for part in resource.get("subresources", ())],
        short_names=resource.get("shortNames"),
        preferred=preferred,
    )
