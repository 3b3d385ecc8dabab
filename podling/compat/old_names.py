"""Old names and arguments that were renamed within modules that kept their path.

Such a module ends with `old_names.restore(__name__)`, which adds what the tables here list for it.
The import hook makes that call for the modules in its `RESTORED`.
"""

import functools
import importlib
import operator
import sys
from collections.abc import Callable, Mapping
from types import ModuleType
from typing import Any

from podling.compat.moved_modules import FORWARDING, MOVED

_CLIENT = (
    "ANY_VERSION", "JSON", "JSON_PATCH", "MERGE_PATCH", "PAGE", "STRATEGIC_MERGE_PATCH", "Client",
    "ObjectList", "error_from",
)  # fmt: skip
_KINDS = ("ALL_VERBS", "CONNECT_VERBS", "EDIT_VERBS", "PROXY_VERBS", "Subresource")
_DETAILS = "podling.compat.kind_details"
_GRPC = "podling.controlplane.apiserver.frontends.grpc"
_TRANSPORTS = "podling.compat.loop_transports"
_REMOVED = "podling.compat.removed_functions"

NAMES: Mapping[str, Mapping[str, str]] = {
    "podling.aiokit.ids": {"system_dice": "podling.aiokit.ids:system_rng"},
    "podling.aiokit.relay.tcp": {
        name: f"{_TRANSPORTS}:{name}" for name in ("dial", "keep_alive", "reset")
    },
    f"{_GRPC}.objects": {
        name: f"podling.compat.grpc_peers:{name}" for name in ("address_of_peer", "user_of_peer")
    },
    f"{_GRPC}.server": {
        name: f"{_GRPC}.cluster:{name}" for name in ("ClusterReport", "ReplicaReport")
    },
    "podling.controlplane.controllers.identity.certificate_rules": {
        "permission": f"{_REMOVED}:permission"
    },
    "podling.kube.client": {name: f"podling.kube.client.client:{name}" for name in _CLIENT},
    "podling.kube.kinds": {name: f"{_DETAILS}:{name}" for name in _KINDS},
    "podling.launcher.chaos": {
        "Chaos": "podling.tools.chaos:Chaos",
        "Injector": "podling.launcher.chaos.injector:Injector",
        "Target": "podling.launcher.chaos.targets:Target",
    },
    "podling.launcher.chaos.injector": {"Chaos": "podling.tools.chaos:Chaos"},
    "podling.launcher.checks.troubled_pods": {"START_FAILURES": f"{_REMOVED}:START_FAILURES"},
    "podling.launcher.local_cluster": {"Wanted": "podling.cluster.cluster_spec:ClusterSpec"},
    "podling.launcher.status": {"readiness": "podling.compat.node_readiness:readiness"},
    "podling.launcher.checks.stuck_objects": {"notes": f"{_REMOVED}:notes"},
    "podling.node.runtime.cri.container_process": {"text": f"{_REMOVED}:text"},
    "podling.programs.in_memory": {"run": "podling.programs.in_memory.process:run"},
    "podling.programs.node": {"run": "podling.programs.node.process:run"},
    "podling.programs.node.shared_watches": {"replicas_channel": f"{_REMOVED}:replicas_channel"},
    "podling.programs.replica": {"run": "podling.programs.replica.process:run"},
    "podling.programs.store": {"run": "podling.programs.store.process:run"},
    "podling.proxy.http_core.tcp": {"half_close": f"{_TRANSPORTS}:half_close"},
    "podling.tools.ui.failover": {"stay_with_majority": f"{_REMOVED}:stay_with_majority"},
}
"""Module -> old name -> current `module:name`, which is imported on first use."""

KEYWORDS: Mapping[str, Mapping[str, Mapping[str, str]]] = {
    "podling.launcher.chaos.injector": {"Injector.__init__": {"dice": "rng"}},
    "podling.launcher.local_cluster": {
        "LocalCluster.__init__": {"dice": "rng"},
        "LocalCluster.up": {"wanted": "spec"},
    },
    "podling.launcher.status": {"NodeState.__init__": {"launcher_pid": "shim_pid"}},
    "podling.tools.harness.cluster": {
        "TestCluster.__init__": {"dice": "rng"},
        "TestCluster.up": {"wanted": "spec"},
    },
}
"""Module -> method -> old keyword argument -> current keyword argument."""

ATTRIBUTES: Mapping[str, Mapping[str, str]] = {
    "podling.cluster.layout": {"Layout.launcher_state": "shim_state"},
    "podling.launcher.status": {"NodeState.launcher_pid": "shim_pid"},
}
"""Module -> old class attribute -> current attribute name."""

SPEC_ARGUMENTS = (
    "replicas", "nodes", "timings", "max_nodes", "max_pods", "network", "load_balancer_pool",
    "hollow_nodes", "scheduler_config", "controllers", "static_tokens", "oidc", "advertise", "name",
    "shared_volumes", "etcd_servers", "etcd_cafile", "etcd_certfile", "etcd_keyfile",
    "registry_mirror", "insecure_registry", "encrypt_secrets", "encryption_provider_config",
    "in_memory", "aggregation", "api_faults", "enable_admission_plugins",
    "disable_admission_plugins", "admission_control_config_file", "ingress_ports", "disable",
    "image_policy", "pod_encryption", "anonymous_auth", "allow_from", "audit_log",
    "audit_policy_file", "audit_webhook_config_file",
)  # fmt: skip
"""The released order of the positional arguments of `ClusterSpec`; newer settings follow them."""

KIND_ATTRIBUTES = (
    "categories", "selectable_defaults", "selectable_fields", "served_subresources", "short_names",
    "singular", "storage_key", "storage_prefix", "storage_range", "subresource", "subresources",
    "verbs",
)  # fmt: skip
"""The attributes that `Kind` had when it was also the API server's record of a resource."""


def restore(module_name: str) -> None:
    """Add the old names to a module that has just defined the current ones."""
    module = sys.modules[module_name]
    if module_name in NAMES:
        vars(module)["__getattr__"] = functools.partial(_old_name, module_name)
    for path, renamed in KEYWORDS.get(module_name, {}).items():
        owner, name = _member(module, path)
        setattr(owner, name, accepting(getattr(owner, name), renamed))
    for path, current in ATTRIBUTES.get(module_name, {}).items():
        setattr(*_member(module, path), property(operator.attrgetter(current)))
    if module_name == "podling.kube":
        offer_moved_modules(module_name)
    elif module_name == "podling.kube.kinds":
        _restore_kind(module.Kind)
    elif module_name == "podling.launcher.local_cluster":
        module.LocalCluster.__init__ = _ignoring_clock(module.LocalCluster.__init__)


def offer_moved_modules(package: str) -> None:
    """Make the modules that have left a package its attributes, on first use."""
    vars(sys.modules[package])["__getattr__"] = functools.partial(submodule, package)


def submodule(package: str, name: str) -> ModuleType:
    """Import a module whose code has left its package. Raises AttributeError for any other name.

    Before the move, importing one module of the package also made these siblings its attributes.
    """
    path = f"{package}.{name}"
    if path not in MOVED and path not in FORWARDING:
        raise AttributeError(f"module {package!r} has no attribute {name!r}")
    return importlib.import_module(path)


def accepting(function: Callable[..., Any], renamed: Mapping[str, str]) -> Callable[..., Any]:
    """Wrap `function` so that it also accepts the old keywords in `renamed`."""

    @functools.wraps(function)
    def call(*args: Any, **kwargs: Any) -> Any:
        return function(*args, **{renamed.get(key, key): value for key, value in kwargs.items()})

    return call


def _old_name(module_name: str, name: str) -> Any:
    if name not in NAMES[module_name]:
        raise AttributeError(f"module {module_name!r} has no attribute {name!r}")
    module, _, current = NAMES[module_name][name].partition(":")
    return getattr(importlib.import_module(module), current)


def _member(module: ModuleType, path: str) -> tuple[type, str]:
    owner, _, name = path.partition(".")
    return getattr(module, owner), name


def _ignoring_clock(initialize: Callable[..., None]) -> Callable[..., None]:
    """Wrap `LocalCluster.__init__` to accept and ignore the wall clock that was its second
    argument.
    """

    @functools.wraps(initialize)
    def call(self: object, *args: Any, clock: object = None, **kwargs: Any) -> None:
        if len(args) + len(kwargs) > 3:
            args = (args[0], *args[2:])
        initialize(self, *args, **kwargs)

    return call


def _restore_kind(kind: Any) -> None:
    metaclass = type(kind)
    construct, fields = metaclass.__call__, len(kind.__struct_fields__)

    def call(cls: type, *args: Any, **kwargs: Any) -> Any:
        if len(args) + len(kwargs) <= fields:
            return construct(cls, *args, **kwargs)
        return importlib.import_module(_DETAILS).described(*args, **kwargs)

    def detail(self: object, name: str) -> Any:
        return getattr(importlib.import_module(_DETAILS).of(self), name)

    metaclass.__call__ = call
    for name in KIND_ATTRIBUTES:
        setattr(kind, name, property(functools.partial(detail, name=name)))
