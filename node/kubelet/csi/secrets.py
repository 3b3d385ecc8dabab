"""Reads the Secrets that a CSI volume names for its driver."""

import base64

from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.objects import meta
from podling.kube.objects.errors import ApiError
from podling.node.kubelet.csi.calls import CsiError
from podling.node.kubelet.csi.requests import Requests


async def read(client: Client, requests: Requests, field: str) -> dict[str, str]:
    """Return the entries of the Secret in `field` of the volume's source, or none without one.

    Raises CsiError and TransportError.
    """
    reference = requests.spec.source.get(field)
    if not reference:
        return {}
    is_inline = requests.spec.persistent is None
    namespace = meta.namespace(requests.pod) if is_inline else reference.get("namespace", "")
    failure = f"fetching {field} {namespace}/{reference.get('name')} failed"
    try:
        secret = await client.get(kinds.SECRET, reference.get("name", ""), namespace)
        data = secret.get("data") or {}
        return {key: base64.b64decode(value or "").decode() for key, value in data.items()}
    except ApiError as error:
        raise CsiError(f"{failure}: {error}") from None
    except UnicodeDecodeError:
        raise CsiError(f"{failure}: CSI can carry only values that are UTF-8 text") from None
