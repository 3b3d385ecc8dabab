"""The component that applies the stored FlowSchemas and priority levels, and sets their status."""

from prometheus_client import CollectorRegistry

from podling.controlplane.apiserver.flow_control.classifier import Classifier, level_name
from podling.controlplane.apiserver.flow_control.dispatcher import Dispatcher
from podling.controlplane.apiserver.flow_control.flow_metrics import FlowMetrics
from podling.controlplane.apiserver.registry.own_writes import Condition, NameQueue, write_condition
from podling.controlplane.apiserver.registry.registry import Registry
from podling.controlplane.apiserver.resources.catalogue import Catalogue
from podling.controlplane.apiserver.watch_cache.named_objects import NamedObjects
from podling.controlplane.apiserver.watch_cache.watch_cache import WatchCache
from podling.kube.kinds import FLOW_SCHEMA, PRIORITY_LEVEL_CONFIGURATION


def dangling(level: str, *, exists: bool) -> Condition:
    """Return the condition of a FlowSchema that refers to the named priority level."""
    text = f'This FlowSchema references the PriorityLevelConfiguration object named "{level}"'
    if exists:
        return Condition("Dangling", "False", "Found", f"{text} and it exists")
    return Condition("Dangling", "True", "NotFound", f"{text} but there is no such object")


class Fairness:
    """Holds the classifier and the dispatcher. Run `statuses.run` as a task."""

    def __init__(
        self,
        seats: int,
        registry: Registry,
        catalogue: Catalogue,
        cache: WatchCache,
        metrics: CollectorRegistry,
    ) -> None:
        """`seats` is the number of requests that all priority levels may run together."""
        self._registry = registry
        self._resource = catalogue.of(FLOW_SCHEMA)
        self._schemas = NamedObjects(self._schema_changed)
        self._levels = NamedObjects(self._level_changed)
        self.classifier = Classifier(self._schemas.by_name, self._levels.by_name, seats)
        self.dispatcher = Dispatcher()
        self.statuses = NameQueue(FLOW_SCHEMA.kind, self._write_status)
        cache.add_index(self._schemas, [self._resource])
        cache.add_index(self._levels, [catalogue.of(PRIORITY_LEVEL_CONFIGURATION)])
        metrics.register(FlowMetrics(self.classifier))

    def _schema_changed(self, name: str) -> None:
        self.classifier.invalidate()
        self.statuses.add(name)

    def _level_changed(self, name: str) -> None:
        self.classifier.invalidate()
        for schema in self._schemas.by_name:
            self.statuses.add(schema)

    async def _write_status(self, name: str) -> None:
        if (schema := self._schemas.by_name.get(name)) is None:
            return
        level = level_name(schema)
        condition = dangling(level, exists=level in self._levels.by_name)
        if not condition.is_set_in(schema):
            await write_condition(self._registry, self._resource, schema, condition)
