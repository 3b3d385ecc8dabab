"""The process of `podling apiserver`: a standalone API server on etcd or a compatible store."""

from pathlib import Path

from prometheus_client import CollectorRegistry, ProcessCollector

from podling import __version__
from podling.aiokit import components, ids, logs
from podling.aiokit.clock import system_wall_clock
from podling.aiokit.collector import ScheduledCollector
from podling.aiokit.components import Component, Shutdown
from podling.aiokit.loop_lag import LoopLag
from podling.aiokit.systemd_notifier import SystemdNotifier
from podling.cluster.certificates import CredentialsError
from podling.controlplane.apiserver.api_core_config import ApiCoreConfig
from podling.controlplane.apiserver.api_server import (
    ApiServer,
    ApiServerConfig,
    ApiServerDependencies,
)
from podling.controlplane.apiserver.authentication.config import AuthenticationConfig
from podling.controlplane.apiserver.frontends.http_server import HttpServerConfig, TlsFiles
from podling.controlplane.apiserver.rest.handlers.node_client import KubeletClientFiles
from podling.controlplane.apiserver.server_leases.lease_keys import Endpoint
from podling.controlplane.apiserver.storage.etcd_endpoints import EtcdConfig
from podling.controlplane.apiserver.storage.etcd_storage import EtcdStorage
from podling.programs.standalone.apiserver import (
    apiserver_certificates,
    authentication_files,
    security_settings,
)
from podling.programs.standalone.apiserver.apiserver_settings import ApiServerSettings

NAME = "apiserver"


def run(settings: ApiServerSettings) -> int:
    """Run the API server until a signal stops it, and return the exit code. Raises
    LauncherError.
    """
    logs.configure(NAME)
    tls = apiserver_certificates.serving_files(settings, system_wall_clock)
    callers = authentication_files.read(settings.authentication, settings.cert_dir)
    etcd = _etcd_config(settings)
    return components.run_process(_serve(_config(settings, tls, callers), etcd))


async def _serve(config: ApiServerConfig, etcd: EtcdConfig) -> int:
    stop = Shutdown()
    registry = CollectorRegistry()
    ProcessCollector(registry=registry)
    storage = EtcdStorage(etcd)
    dependencies = ApiServerDependencies(
        system_wall_clock, ids.random_uuid, ids.system_rng(), registry, stop.fail
    )
    parts: list[Component] = [
        LoopLag(registry),
        storage,
        ApiServer(config, storage, dependencies),
        ScheduledCollector(registry),
        SystemdNotifier(),
    ]
    return await components.run(parts, stop)


def _config(
    settings: ApiServerSettings, tls: TlsFiles, callers: AuthenticationConfig
) -> ApiServerConfig:
    kubelet = settings.kubelet_client
    return ApiServerConfig(
        core=ApiCoreConfig(
            podling_version=__version__,
            service_range=settings.service_range,
            aggregation=settings.aggregated.aggregation,
            front_proxy=settings.aggregated.read(),
            client_ca=Path(tls.client_ca).read_text(errors="replace"),
            authentication=callers,
            disabled_plugins=settings.disabled_plugins,
            enabled_plugins=settings.enabled_plugins,
            pod_security=settings.pod_security,
            advertised=Endpoint(settings.advertise_address, settings.port),
            not_ready_toleration_seconds=settings.not_ready_toleration,
            unreachable_toleration_seconds=settings.unreachable_toleration,
            event_ttl_seconds=round(settings.event_ttl),
            compaction_seconds=settings.compaction_interval,
            audit=security_settings.audit(settings.security),
            encryption=security_settings.encryption(settings.security),
        ),
        http=HttpServerConfig(tls=tls, address=settings.bind_address, port=settings.port),
        kubelet_client=None
        if kubelet is None
        else KubeletClientFiles(str(kubelet.certificate), str(kubelet.key), str(kubelet.authority)),
    )


def _etcd_config(settings: ApiServerSettings) -> EtcdConfig:
    addresses = [url.address for url in settings.etcd]
    if settings.etcd_tls is None:
        return EtcdConfig(addresses)
    tls = settings.etcd_tls
    try:
        authority, certificate, key = (
            None if path is None else path.read_bytes()
            for path in (tls.authority, tls.certificate, tls.key)
        )
    except OSError as error:
        raise CredentialsError(f"a certificate for etcd cannot be read: {error}") from None
    return EtcdConfig(addresses, True, authority, certificate, key)
