"""The audit and encryption flags of `podling apiserver`, with kube-apiserver's names."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class SecurityFlags:
    """The flags before validation, which `security_settings` does as it reads their files."""

    audit_policy_file: str = ""
    audit_log_path: str = ""
    audit_log_maxsize: int = 100
    audit_log_maxbackup: int = 100
    audit_log_maxage: int = 366
    audit_log_mode: str = "blocking"
    audit_webhook_config_file: str = ""
    audit_webhook_batch_max_wait: str = "30s"
    audit_webhook_initial_backoff: str = "10s"
    encryption_provider_config: str = ""
    encryption_provider_config_automatic_reload: bool = False
