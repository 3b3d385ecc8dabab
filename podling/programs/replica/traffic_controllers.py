"""The controllers of Ingresses, Gateways and the mesh, which run in the leading replica."""

from collections.abc import Callable, Iterator
from functools import partial

from podling.aiokit.concurrency.components import Component
from podling.aiokit.concurrency.on_demand import OnDemand
from podling.cluster.config import optional_parts
from podling.cluster.identity import certificates
from podling.cluster.layout import Layout
from podling.cluster.state.cluster_file import Cluster
from podling.kube import kinds
from podling.kube.objects import acme
from podling.proxy.gateway.activation import GatewayActivation
from podling.proxy.ingress.controller import IngressConfig, IngressController
from podling.proxy.ingress.merging import HostSettings
from podling.proxy.mesh.activation import MeshActivation
from podling.proxy.mesh.controller_config import MeshConfig
from podling.proxy.policy import controllers as policy_controllers
from podling.proxy.routes.context import RoutesContext
from podling.proxy.routes.external_names import ExternalNames


def controllers(layout: Layout, cluster: Cluster, context: RoutesContext) -> Iterator[Component]:
    """Build the controllers for one term. They are also built, but not started, in a standby."""
    disabled = optional_parts.parse(cluster.disable)
    external = ExternalNames(cluster.cluster_domain) if cluster.ingress_external_names else None
    ingress = IngressConfig(
        enabled=optional_parts.INGRESS not in disabled,
        default_class=cluster.default_ingress_class,
        at_nodes=cluster.machine is not None and not cluster.load_balancer_pool,
        hosts=HostSettings(cluster.ingress_default_certificate, cluster.ingress_shared_hosts),
        external_names=external,
    )
    yield IngressController(context, ingress)
    yield AcmeActivation(cluster, context)
    if optional_parts.GATEWAY not in disabled:
        yield GatewayActivation(context)
    enforced = optional_parts.NETWORK_POLICY not in disabled
    if not enforced:
        yield policy_controllers.DisabledNotice(context)
    secret = partial(certificates.private_value, layout.key("ca"))
    yield MeshActivation(context, MeshConfig(secret, optional_parts.MESH not in disabled, enforced))


class AcmeActivation(OnDemand):
    """The component that imports and starts the ACME controller once ACME is turned on."""

    def __init__(self, cluster: Cluster, context: RoutesContext) -> None:
        super().__init__("acme-activation", self._controllers)
        self._cluster = cluster
        self._context = context
        self._config_maps = context.informers.informer(kinds.CONFIG_MAP)
        self._unsubscribe: Callable[[], None] = lambda: None

    async def start(self) -> None:
        self._unsubscribe = self._config_maps.subscribe(self._note)
        await super().start()

    async def stop(self) -> None:
        self._unsubscribe()
        await super().stop()

    def _note(self, key: str) -> None:
        if key == acme.SETTINGS_KEY:
            self.need()

    def _controllers(self) -> Iterator[Component]:
        from podling.proxy.acme.controller import AcmeController
        from podling.proxy.acme.issuer import AcmeConfig

        config = AcmeConfig(
            has_machines=self._cluster.machine is not None,
            has_pool=bool(self._cluster.load_balancer_pool),
        )
        yield AcmeController(self._context, config)
