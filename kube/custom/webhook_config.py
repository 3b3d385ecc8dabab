"""Validates a webhook's `clientConfig`: its URL or Service, and its CA bundle."""

import binascii
import re
from collections.abc import Iterator, Mapping
from typing import Any
from urllib.parse import urlsplit

from cryptography import x509

from podling.kube.objects import names
from podling.kube.objects.field_errors import FieldError

_HOST = re.compile(r"(\[.*\]|[^\s:{}|\\^`]*)(:[0-9]*)?")
_FORM = "; desired format: https://host[/path]"


def violations(client: Mapping[str, Any], path: str) -> Iterator[FieldError]:
    """Yield the errors of a `clientConfig`. Its CA bundle is checked by `ca_bundle_error`."""
    url, service = client.get("url"), client.get("service")
    if (url is None) == (service is None):
        yield FieldError.required(path, "exactly one of url or service is required")
    elif url is not None:
        yield from url_violations(url, f"{path}.url")
    else:
        yield from service_violations(service or {}, f"{path}.service")


def url_violations(url: str, path: str) -> Iterator[FieldError]:
    """Yield the errors of a webhook URL, which must be a plain https URL."""
    try:
        parts = urlsplit(url)
        host = parts.netloc.rpartition("@")[2]
        if not _HOST.fullmatch(host) or re.search("%(?![0-9a-fA-F]{2})", parts.path):
            raise ValueError("invalid host, port or escape")
    except ValueError as error:
        yield FieldError.required(path, f"url must be a valid URL: {error}{_FORM}")
        return
    if parts.scheme != "https":
        text = f"'https' is the only allowed URL scheme{_FORM}"
        yield FieldError.invalid(path, parts.scheme, text)
    if not host:
        yield FieldError.invalid(path, host, f"host must be specified{_FORM}")
    for what, value in (
        ("user information is", parts.netloc.rpartition("@")[0]),
        ("fragments are", parts.fragment),
        ("query parameters are", parts.query),
    ):
        if value:
            yield FieldError.invalid(path, value, f"{what} not permitted in the URL")


def service_violations(service: Mapping[str, Any], path: str) -> Iterator[FieldError]:
    """Yield the errors of a webhook's Service reference, including its port and path."""
    for name in ("name", "namespace"):
        if not service.get(name):
            yield FieldError.required(f"{path}.{name}")
    yield from port_violations(service.get("port", 443), f"{path}.port")
    url_path = service.get("path") or "/"
    if url_path == "/":
        return
    where = f"{path}.path"
    if not url_path.startswith("/"):
        yield FieldError.invalid(where, url_path, "must start with a '/'")
    for index, step in enumerate(url_path[1:].removesuffix("/").split("/")):
        if not step:
            yield FieldError.invalid(where, url_path, f"segment[{index}] may not be empty")
            continue
        for text in names.dns_subdomain_errors(step):
            yield FieldError.invalid(where, url_path, f"segment[{index}]: {text}")


def port_violations(port: int, path: str) -> list[FieldError]:
    """Return the errors of the port of a Service that the API server calls."""
    texts = names.port_number_errors(port)
    return [FieldError.invalid(path, port, f"port is not valid: {error}") for error in texts]


def ca_bundle_error(spec: Mapping[str, Any]) -> str:
    """Return why the CA bundle in a CRD's spec holds no certificates; empty if valid or absent."""
    webhook = (spec.get("conversion") or {}).get("webhook") or {}
    if not (bundle := (webhook.get("clientConfig") or {}).get("caBundle")):
        return ""
    try:
        certificates = binascii.a2b_base64(bundle)
        x509.load_pem_x509_certificates(certificates)
    except ValueError as error:
        return f"unable to load root certificates: {error}"
    return ""
