"""The audit settings of a replica."""

import logging
from pathlib import Path

from podling.cluster.layout import Layout
from podling.cluster.state.cluster_file import Cluster
from podling.controlplane.apiserver.audit import policy
from podling.controlplane.apiserver.audit.audit_log import AuditConfig
from podling.controlplane.apiserver.audit.log_file import LogFileConfig
from podling.controlplane.apiserver.audit.webhook import WebhookConfig
from podling.kube.client import kubeconfig

log = logging.getLogger(__name__)

FILE_BYTES, OLDER_FILES = 20 << 20, 5
BATCH_SECONDS = 1.0


def config(layout: Layout, cluster: Cluster, replica: str) -> AuditConfig:
    if cluster.audit_log_path:  # Nothing is renamed or deleted in a directory of the user.
        file = LogFileConfig(Path(cluster.audit_log_path), bytes_max=0)
    else:
        file = LogFileConfig(layout.audit_log(replica), FILE_BYTES, OLDER_FILES)
    return AuditConfig(
        _policy(cluster.audit_policy_file) if cluster.audit_policy_file else policy.DEFAULT,
        file if cluster.audit_log else None,
        _webhook(cluster.audit_webhook_config_file) if cluster.audit_webhook_config_file else None,
    )


def _policy(text: str) -> policy.Policy:
    for warning in policy.warnings(text):
        log.warning("%s", warning)
    return policy.parse_stored(text)


def _webhook(path: str) -> WebhookConfig | None:
    """A file that has gone missing must not keep the cluster from starting."""
    try:
        target = kubeconfig.load(path)
        target.ssl_context()
    except kubeconfig.KubeconfigError as error:
        log.error("no audit events are sent to the webhook: %s", error)
        return None
    return WebhookConfig(target, BATCH_SECONDS)
