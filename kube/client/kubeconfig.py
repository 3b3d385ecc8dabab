"""Reads a kubeconfig and creates the transport that it describes.

The supported credentials are client certificates (inline or in files), bearer tokens, and exec
plugins that return either. If the current context uses anything else, the error names it.

Source: client-go's `tools/clientcmd/api/v1/types.go`.
"""

import base64
import contextlib
import os
import ssl
import tempfile
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import Any, Final

from msgspec import Struct, structs, to_builtins
from yarl import URL

from podling.aiokit.files import input_files
from podling.aiokit.tls import pem_files
from podling.aiokit.tls.third_parties import verifying_context
from podling.kube.client import exec_credentials
from podling.kube.client.http_transport import HttpTransport, HttpTransportConfig
from podling.kube.encoding import config_fields, config_files

_UNKNOWN_WAYS: Final = (
    "auth-provider",
    "username",
    "password",
    "tokenFile",
    "as",
    "as-uid",
    "as-groups",
    "as-user-extra",
)
_PLUGIN_SETTINGS: Final = "client.authentication.k8s.io/exec"


class KubeconfigError(ValueError):
    """The kubeconfig cannot be used. The message names the file and the reason."""


@dataclass(frozen=True, slots=True)
class Kubeconfig:
    """The server and credentials of a kubeconfig's current context."""

    server: str
    """URL of the API server."""
    namespace: str = "default"
    user: str = ""
    """The name of the kubeconfig's user entry, which is not the user name that the server sees."""
    ca: bytes = b""
    """The CA bundle in PEM (default: the system's trust store)."""
    server_name: str = ""
    """The name expected in the server's certificate (default: the host in `server`)."""
    insecure: bool = False
    """Whether to skip verifying the server's certificate."""
    certificate: bytes = b""
    key: bytes = field(default=b"", repr=False)
    """The private key of the client certificate, in PEM."""
    token: str = field(default="", repr=False)
    proxy: str = field(default="", repr=False)
    """URL of the HTTP proxy through which the server is reached, if any."""
    token_expiry: str = field(default="", compare=False)
    """When the token of an exec plugin expires, in RFC 3339, if the plugin has said so."""
    run_plugin: Callable[[], Mapping[str, str]] | None = field(
        default=None, compare=False, repr=False
    )
    """Runs the exec plugin again, and returns its `status`. Raises KubeconfigError."""
    other_servers: tuple[str, ...] = field(default=(), compare=False)
    """The servers of the other contexts that differ in nothing else, apart from namespaces."""

    def ssl_context(self) -> ssl.SSLContext | None:
        """Return the TLS context, or None for plain HTTP. Raises KubeconfigError for bad
        certificates.
        """
        if not self.server.startswith("https:"):
            return None
        try:
            context = verifying_context(cadata=self.ca)
            if self.insecure:
                context.check_hostname = False
                context.verify_mode = ssl.CERT_NONE
            if self.certificate:
                _load_chain(context, self.certificate + b"\n" + self.key)
        except (ssl.SSLError, ValueError) as error:
            raise KubeconfigError(
                f"certificates of user {self.user!r} for {self.server}: {error}"
            ) from error
        return context


def load(path: str | Path, context: str = "") -> Kubeconfig:
    """Read a context, by default the current one, from `path`. Raises KubeconfigError."""
    try:
        text = input_files.read(path)
    except OSError as error:
        raise KubeconfigError(f"cannot read kubeconfig {path}: {error.strerror}") from error
    return parse(text, path, context)


def parse(text: bytes, path: str | Path, context: str = "") -> Kubeconfig:
    """Parse a kubeconfig. `path` is used in error messages and to resolve relative file names."""
    reader = _Reader(path)
    try:
        return reader.read(config_files.parse(text, config_files.without_numbers), context)
    except config_files.FileError as error:
        raise KubeconfigError(f"kubeconfig {path}: {error}") from None


def transport(
    config: Kubeconfig,
    endpoints: Sequence[str] = (),
    settings: HttpTransportConfig | None = None,
) -> HttpTransport:
    """Create the transport for `config`. `endpoints` are equivalent servers to use instead of its
    own.
    """
    settings = settings_of(config, settings)
    return HttpTransport(endpoints or (config.server,), config.ssl_context(), settings)


def settings_of(config: Kubeconfig, own: HttpTransportConfig | None = None) -> HttpTransportConfig:
    """Return a transport's settings. `config` supplies what its `own` leave empty."""
    settings = own or HttpTransportConfig()
    if config.server_name and not settings.server_name:
        settings = replace(settings, server_name=config.server_name)
    if config.token and not settings.token:
        settings = replace(settings, token=config.token)
    if config.proxy and not settings.proxy:
        settings = replace(settings, proxy=config.proxy)
    return settings


class _Context(Struct):
    cluster: str = ""
    user: str = ""
    namespace: str = ""


class _Cluster(Struct, rename="kebab", omit_defaults=True):
    server: str = ""
    tls_server_name: str = ""
    insecure_skip_tls_verify: bool = False
    certificate_authority: str = ""
    certificate_authority_data: str = ""
    proxy_url: str = ""
    disable_compression: bool = False  # The transport never asks for compression.
    extensions: list[dict[str, Any]] = []


class _Variable(Struct):
    name: str
    value: str = ""


class _Exec(Struct, rename="camel"):
    api_version: str | None = None
    command: str = ""
    args: list[str] = []
    env: list[_Variable] = []
    install_hint: str = ""
    interactive_mode: str | None = None
    provide_cluster_info: bool = False


class _User(Struct, rename="kebab"):
    token: str = ""
    client_certificate: str = ""
    client_certificate_data: str = ""
    client_key: str = ""
    client_key_data: str = ""
    exec: dict[str, Any] = {}


class _Reader:
    """Reads one kubeconfig file. Its errors name the file and the entry."""

    def __init__(self, path: str | Path) -> None:
        self._path = path

    def read(self, document: Any, chosen: str) -> Kubeconfig:
        if not isinstance(document, Mapping) or document.get("kind", "Config") != "Config":
            raise self._error("is not a kubeconfig")
        name = chosen or document.get("current-context") or ""
        name = config_fields.convert(name, str, "current-context")
        if not name:
            raise self._error("has no current-context")
        context = self._entry(document, "context", name, _Context)
        cluster = self._entry(document, "cluster", context.cluster, _Cluster)
        user = self._entry(document, "user", context.user, _User) if context.user else _User()
        if problem := _problem(cluster):
            raise self._error(f"cluster {context.cluster!r} {problem}")
        run_plugin = partial(self._fetch, context.user, user.exec, cluster) if user.exec else None
        fetched = run_plugin() if run_plugin else {}
        return Kubeconfig(
            server=cluster.server.rstrip("/"),
            namespace=context.namespace or "default",
            user=context.user,
            ca=self._data(cluster, "certificate-authority"),
            server_name=cluster.tls_server_name,
            insecure=cluster.insecure_skip_tls_verify,
            certificate=self._data(user, "client-certificate")
            or fetched.get("clientCertificateData", "").encode(),
            key=self._data(user, "client-key") or fetched.get("clientKeyData", "").encode(),
            token=user.token or fetched.get("token", ""),
            proxy=cluster.proxy_url,
            token_expiry="" if user.token else fetched.get("expirationTimestamp") or "",
            run_plugin=run_plugin,
            other_servers=self._other_servers(document, context.user, cluster),
        )

    def _other_servers(
        self, document: Mapping[str, Any], user: str, cluster: _Cluster
    ) -> tuple[str, ...]:
        servers = []
        for item in document["contexts"]:
            # A mistake in another context must not keep the current one from working.
            with contextlib.suppress(config_files.FileError, KubeconfigError):
                context = config_fields.convert(item.get("context"), _Context, "context")
                other = self._entry(document, "cluster", context.cluster, _Cluster)
                if (
                    context.user == user
                    and structs.replace(other, server=cluster.server) == cluster
                ):
                    servers.append(other.server)
        return tuple(each for each in dict.fromkeys(servers) if each != cluster.server)

    def _fetch(self, user: str, config: Mapping[str, Any], cluster: _Cluster) -> Mapping[str, str]:
        checked = config_fields.convert(config, _Exec, f"user {user!r}: exec")
        told = self._for_plugin(cluster) if checked.provide_cluster_info else None
        try:
            return exec_credentials.fetch(to_builtins(checked), Path(self._path).parent, told)
        except exec_credentials.ExecError as error:
            raise self._error(f"user {user!r}: {error}") from None

    def _for_plugin(self, cluster: _Cluster) -> dict[str, Any]:
        told: dict[str, Any] = to_builtins(cluster)
        if any(each.get("name") == _PLUGIN_SETTINGS for each in told.pop("extensions", ())):
            raise self._error(f"extension {_PLUGIN_SETTINGS} is not supported here")
        told.pop("certificate-authority", None)
        if authority := self._data(cluster, "certificate-authority"):
            told["certificate-authority-data"] = base64.b64encode(authority).decode()
        return told

    def _entry[T](self, document: Mapping[str, Any], noun: str, name: str, type_: type[T]) -> T:
        key = f"{noun}s"
        items = config_fields.convert(document.get(key) or [], list[dict[str, Any]], key)
        for number, item in enumerate(items):
            if item.get("name") == name:
                fields = item.get(noun, {})
                entry = config_fields.convert(fields, type_, f"{key}[{number}].{noun}")
                if unknown := [way for way in _UNKNOWN_WAYS if noun == "user" and fields.get(way)]:
                    raise self._error(f"user {name!r}: {unknown[0]} is not supported here")
                return entry
        raise self._error(f"has no {noun} {name!r}")

    def _data(self, entry: _Cluster | _User, key: str) -> bytes:
        """Return the base64 field `<key>-data`, which may span lines, or else the contents of file
        `key`.
        """
        name = key.replace("-", "_")
        data, file = getattr(entry, f"{name}_data"), getattr(entry, name)
        try:
            if data or not file:
                return base64.b64decode("".join(data.split()), validate=True)
            content = pem_files.read(Path(self._path).parent / file)
        except (OSError, ValueError) as error:
            cause = f"{key}-data: not valid base 64" if data else f"{key}: {error}"
            raise config_files.FileError(cause) from None
        return content

    def _error(self, text: str) -> KubeconfigError:
        return KubeconfigError(f"kubeconfig {self._path} {text}")


def _problem(cluster: _Cluster) -> str:
    if not cluster.server:
        return "has no server"
    has_authority = cluster.certificate_authority or cluster.certificate_authority_data
    if cluster.insecure_skip_tls_verify and has_authority:
        return "has both insecure-skip-tls-verify and a certificate-authority; remove one"
    if cluster.proxy_url and not _is_http(cluster.proxy_url):
        return "has a proxy-url other than http://HOST[:PORT], which is not supported here"
    return ""


def _is_http(text: str) -> bool:
    try:
        url = URL(text)
        return url.scheme == "http" and bool(url.host and url.port)
    except ValueError:
        return False


def _load_chain(context: ssl.SSLContext, chain: bytes) -> None:
    """Load a certificate and key through a temporary 0600 file, because OpenSSL reads them only
    from files.
    """
    handle, path = tempfile.mkstemp(suffix=".pem")
    try:
        with os.fdopen(handle, "wb") as file:
            file.write(chain)
        context.load_cert_chain(path)
    finally:
        os.unlink(path)
