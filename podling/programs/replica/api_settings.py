"""The configuration of a replica's API server, from the files of its cluster."""

from podling import __version__
from podling.aiokit.timing.clock import system_wall_clock
from podling.cluster.config import admission_flags, kubeadm_settings, security_files
from podling.cluster.config.allowed_clients import AllowedClients
from podling.cluster.config.timings import PROFILES
from podling.cluster.identity import credentials
from podling.cluster.identity.roster_watch import RosterWatch
from podling.cluster.layout import Layout
from podling.cluster.state.cluster_file import Cluster, ReplicaEntry
from podling.controlplane.apiserver.admission import configuration as admission
from podling.controlplane.apiserver.api_core_config import ApiCoreConfig
from podling.controlplane.apiserver.api_server import (
    ApiServerConfig,
)
from podling.controlplane.apiserver.authentication import token_file
from podling.controlplane.apiserver.authentication.config import AuthenticationConfig
from podling.controlplane.apiserver.authentication.service_accounts import ServiceAccountConfig
from podling.controlplane.apiserver.discovery import issuer
from podling.controlplane.apiserver.encryption.keyring import EncryptionFile
from podling.controlplane.apiserver.frontends.http_server import HttpServerConfig, TlsFiles
from podling.controlplane.apiserver.rest.handlers.node_client import KubeletClientFiles
from podling.controlplane.apiserver.server_leases.component_pods import ReplicaComponents
from podling.controlplane.apiserver.server_leases.lease_keys import Endpoint
from podling.programs.replica import audit_settings

IMAGE = f"podling:{__version__}"


def api_config(
    layout: Layout,
    cluster: Cluster,
    entry: ReplicaEntry,
    listener: int | None,
    machines: RosterWatch,
) -> ApiServerConfig:
    """Return the settings of the replica `entry`. `listener` is the shared API listener."""
    timings = PROFILES[cluster.timings]
    toleration = round(timings.default_toleration)
    endpoint = Endpoint(entry.address, entry.api_port)
    members = machines.replicas
    members.update(each.name for each in cluster.replicas)  # Not every caller starts the watch.
    return ApiServerConfig(
        core=ApiCoreConfig(
            podling_version=__version__,
            kubernetes=cluster.kubernetes,
            service_range=cluster.service_network,
            routed_service_blocks=cluster.routed_service_blocks,
            node_ports=kubeadm_settings.port_range(cluster.service_node_port_range),
            aggregation=cluster.aggregation,
            has_pod_network=cluster.machine is None or bool(cluster.nodes),
            front_proxy=credentials.front_proxy(layout),
            cluster_dns=cluster.dns_address,
            client_ca=layout.certificate("ca").read_text(),
            advertised=endpoint,
            components=ReplicaComponents(
                entry.name, endpoint, IMAGE, system_wall_clock(), members, cluster.kind_add_ons
            ),
            authentication=AuthenticationConfig(
                _service_accounts(layout, cluster, entry),
                token_file.parse(cluster.static_tokens),
                bootstrap_tokens=True,
                oidc=cluster.oidc,
                revoked_groups=machines.revoked_groups,
                anonymous=cluster.anonymous_auth,
            ),
            disabled_plugins=admission_flags.disabled(
                cluster.enable_admission_plugins,
                cluster.disable_admission_plugins,
                cluster.controllers,
            ),
            enabled_plugins=admission.enabled(cluster.enable_admission_plugins),
            pod_security=admission.pod_security(cluster.admission_control_config_file),
            not_ready_toleration_seconds=toleration,
            unreachable_toleration_seconds=toleration,
            audit=audit_settings.config(layout, cluster, entry.name),
            encryption=_encryption(layout),
        ),
        http=HttpServerConfig(
            tls=tls_files(layout, entry),
            address=entry.address,
            port=entry.api_port,
            listener_fd=listener,
            allows=allowed_clients(cluster, machines),
        ),
        kubelet_client=_kubelet_client(layout),
    )


def _service_accounts(
    layout: Layout, cluster: Cluster, entry: ReplicaEntry
) -> ServiceAccountConfig:
    issuers = tuple(filter(None, cluster.service_account_issuer.split(",")))
    return ServiceAccountConfig(
        layout.key(credentials.SERVICE_ACCOUNTS).read_bytes(),
        issuers=issuers or (f"https://{cluster.api_service_name}",),
        audiences=tuple(filter(None, cluster.api_audiences.split(","))),
        jwks_uri=cluster.service_account_jwks_uri or f"{entry.api_url}{issuer.KEYS}",
        max_expiration=kubeadm_settings.token_lifetime(
            cluster.service_account_max_token_expiration
        ),
    )


def _kubelet_client(layout: Layout) -> KubeletClientFiles:
    return KubeletClientFiles(
        str(layout.certificate(credentials.KUBELET_CLIENT)),
        str(layout.key(credentials.KUBELET_CLIENT)),
        str(layout.certificate("ca")),
    )


def _encryption(layout: Layout) -> EncryptionFile:
    """Raises LauncherError for an invalid file, which hides what must be encrypted."""
    if layout.encryption.exists():
        security_files.encryption(layout.encryption)
    return EncryptionFile(layout.encryption, required=layout.encryption_marker.exists())


def allowed_clients(cluster: Cluster, machines: RosterWatch) -> AllowedClients | None:
    if not cluster.allow_from:
        return None
    ranges = f"{cluster.allow_from},{cluster.pod_network}"
    return AllowedClients(ranges, cluster.network, machines.addresses)


def tls_files(layout: Layout, entry: ReplicaEntry) -> TlsFiles:
    return TlsFiles(
        certificate=str(layout.certificate(entry.name)),
        key=str(layout.key(entry.name)),
        client_ca=str(layout.certificate("ca")),
    )
