"""The table of modules that have moved since a release."""

_API = "controlplane.apiserver"
_MOVES = {
    (_API, _API): "access:authorization documents:discovery service_claims:allocators",
    (_API, f"{_API}.bootstrap"): "cluster_dns default_policy new_objects published_objects",
    (_API, f"{_API}.frontends"): "cluster_grpc:grpc",
    (f"{_API}.access", _API): "authn:users",
    (f"{_API}.access", f"{_API}.admission.rules"): (
        "escalation node_restriction:node_writes pod_credentials signer_permissions"
    ),
    (f"{_API}.access", f"{_API}.authentication"): "service_account_claims",
    (f"{_API}.access", f"{_API}.authorization"): (
        "access_reviews authz bootstrap_policy impersonation node_authorizer node_graph "
        "pod_references policy_rules rbac reconciliation"
    ),
    (f"{_API}.access", f"{_API}.strategies"): "rbac_validation",
    (f"{_API}.access.bootstrap_policy", f"{_API}.authorization.bootstrap_policy"): (
        "cluster_roles controller_roles namespace_roles policy rules"
    ),
    (f"{_API}.cluster_grpc", f"{_API}.frontends.grpc"): (
        "health message_budget objects server status_codes"
    ),
    (f"{_API}.documents", f"{_API}.discovery"): "discovery gnostic issuer openapi swagger",
    (f"{_API}.registry", f"{_API}.admission"): (
        "access_plugins:built_in admission:chain admission_plugins:built_in class_plugins:built_in "
        "existing:listers storage_plugins:built_in"
    ),
    (f"{_API}.registry", f"{_API}.admission.rules"): "quota_charge",
    (f"{_API}.registry", f"{_API}.admission.plugins"): (
        "limit_ranger resource_quota service_account_admission:service_account"
    ),
    (f"{_API}.rest", f"{_API}.frontends"): (
        "http_server inprocess_transport pipe request_bodies stream_sink web_socket_body"
    ),
    (f"{_API}.rest", f"{_API}.rest.handlers"): (
        "component_statuses evictions kubelet_logs:node_client logs own_usage proxied_links "
        "proxy proxy_targets resource_metrics reviews streams subresources token_requests "
        "unstored"
    ),
    (f"{_API}.service_claims", f"{_API}.allocators"): (
        "claim_repair node_ports service_addresses service_node_ports"
    ),
    ("controlplane.controllers", "kube.objects"): "pod_state",
    ("controlplane.store.machine", "controlplane.store.machine"): "later_commands:flat_commands",
    ("controlplane.replica.members", "controlplane.replica"): "membership_changes",
    ("kube", "kube.client"): "http_transport kubeconfig transport",
    ("kube", "kube.control"): (
        "async_workqueue event_recorder event_series informer leader_election lease_record "
        "object_cache reconciler reflector workqueue"
    ),
    ("kube", "kube.encoding"): "strict_json watch_frames",
    ("kube", "kube.objects"): (
        "conditions errors field_errors field_paths field_selectors generated_names "
        "label_selectors meta names quantity timestamps"
    ),
    ("kube", "kube.patches"): "json_patch merge_patch strategic_merge",
    ("launcher", ""): "programs",
    ("launcher", "admin"): "backups machines",
    ("launcher", "cluster"): (
        "addresses api_probe:api_client certificates cluster_file cluster_network cluster_spec "
        "credentials docker_logins errors flag_values images kubeconfigs layout private_files "
        "recent_networks scheduler_config timings tls waiting"
    ),
    ("launcher", "launcher.forking"): "preloading",
    ("launcher", "programs.adapters"): "storage_socket this_machine:local_cloud_provider",
    ("launcher", "programs.standalone"): "apiserver kubelet runtime store",
    ("launcher", "programs.standalone.store"): "made_certificates:auto_tls",
    ("launcher.apiserver", "cluster"): "user_flags",
    ("launcher.apiserver", "programs.standalone.apiserver"): (
        "apiserver_certificates apiserver_process apiserver_settings authentication_files "
        "authentication_flags"
    ),
    ("launcher.backups", "admin.backups"): "archive inheritance schedule",
    ("launcher.kubelet", "node.kubelet.shutdown"): "logind power_signal",
    ("launcher.chaos", "launcher.chaos"): "processes:injector",
    ("launcher.kubelet", "programs.adapters"): "halt_server",
    ("launcher.kubelet", "programs.standalone.kubelet"): (
        "configuration_file kubelet_process kubelet_settings"
    ),
    ("launcher.machines", "admin"): "agent",
    ("launcher.machines", "admin.machines"): (
        "administration diagnosis joining tokens tunnel_probe upgrades"
    ),
    ("launcher.machines", "cluster"): "membership messages:machine_messages roster roster_watch",
    ("launcher.machines", "launcher.chaos"): "link_faults:links",
    ("launcher.machines.agent", "admin.agent"): (
        "address_checks agent_client agent_server forwarder lifecycle registrar remote_volumes "
        "replica_monitor reporter store_members"
    ),
    ("launcher.programs", "programs"): (
        "agent_process:machine_agent hollow_process:hollow_nodes node_network node_process:node "
        "server_process:replica shim_process:shim store_process:store"
    ),
    ("launcher.programs", "programs.adapters"): (
        "cluster_report embedded_storage external_etcd shared_watches"
    ),
    ("launcher.runtime", "programs.standalone.runtime"): "cri_server runtime_process",
    ("launcher.storage_socket", "programs.adapters.storage_socket"): (
        "frame_writer messages storage_client storage_server"
    ),
    ("launcher.store", "admin.backups"): "snapshot_download",
    ("launcher.store", "cluster"): "member_urls:etcd_urls",
    ("launcher.store", "programs.standalone.store"): (
        "config_file store_certificates store_flags store_identity store_process store_settings "
        "token_keys token_options"
    ),
    ("node.kubelet", "node.kubelet"): "streaming:server",
    ("node.kubelet", "node.kubelet.server"): "node_api token_access",
    ("node.kubelet.eviction", "node.kubelet.planning"): "thresholds:eviction_thresholds",
    ("node.kubelet.pods", "node.kubelet.shutdown"): "node_shutdown",
    ("node.kubelet.streaming", "node.kubelet.server"): "stream_handlers stream_requests",
    ("node.runtime", "node.runtime.cri"): "nri",
    ("node.runtime.nri", "node.runtime.cri.nri"): "messages plugins ttrpc",
    ("simulate", "simulate.checkers"): "histories linearizability revision_order store_model",
    ("simulate", "simulate.store"): "disk disk_content network snapshot_stream",
    ("node.runtime.shim.stdio", "node.runtime.shim"): "attachments",
}
"""(old package, new package) -> the modules that moved, as `name` or `old_name:new_name`."""


def _path(package: str, module: str) -> str:
    return ".".join(filter(None, ("podling", package, module)))


MOVED = {
    _path(old, module.partition(":")[0]): _path(new, module.rpartition(":")[2])
    for (old, new), modules in _MOVES.items()
    for module in modules.split()
}
"""Old module path -> current module path."""
