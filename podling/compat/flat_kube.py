"""The first release's signatures of `podling.kube`, available only at its old module paths."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from podling.compat import kind_details
from podling.compat.old_names import accepting
from podling.kube.client import http_transport, watch_turns
from podling.kube.control import event_series, informer, reflector
from podling.kube.kinds import Kind
from podling.kube.objects import field_selectors, generated_names
from podling.kube.objects.meta import Object

DICE = {"dice": "rng"}
TRANSPORT_FIELDS = (
    "connect_timeout", "keep_alive", "probe_interval", "probe_timeout", "server_name", "token",
)  # fmt: skip


class InformerFactory(informer.InformerFactory):
    __init__ = accepting(informer.InformerFactory.__init__, DICE)


class Reflector(reflector.Reflector):
    __init__ = accepting(reflector.Reflector.__init__, DICE)


class HttpTransportConfig(http_transport.HttpTransportConfig):
    """An `HttpTransportConfig` that takes its positional arguments in their old order."""

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(**dict(zip(TRANSPORT_FIELDS, args, strict=False)), **kwargs)


@dataclass(frozen=True, slots=True)
class Happening(event_series.Happening):
    """A `Happening` whose `component` is optional, because it used to be passed to
    `event_object`.
    """

    component: str = field(default="", kw_only=True)


def happening(obj: Object, type_: str, reason: str, message: str, field_path: str) -> Happening:
    made = event_series.happening("", obj, type_, reason, message, field_path)
    return Happening(made.involved, made.type, made.reason, made.message)


def event_object(series: event_series.Series, component: str, host: str) -> Object:
    named = replace(series, happening=replace(series.happening, component=component))
    return event_series.event_object(named, host)


def parse_for(kind: Kind, text: str) -> field_selectors.FieldSelector:
    return _selectable(kind).parse(text)


def values(kind: Kind, obj: Mapping[str, Any]) -> dict[str, str]:
    return _selectable(kind).values(obj)


def _selectable(kind: Kind) -> field_selectors.SelectableFields:
    details = kind_details.of(kind)
    return field_selectors.SelectableFields(details.selectable_fields, details.selectable_defaults)


OVERRIDES: Mapping[str, Mapping[str, object]] = {
    "podling.kube.event_series": {
        "Happening": Happening,
        "happening": happening,
        "event_object": event_object,
    },
    "podling.kube.field_selectors": {"parse_for": parse_for, "values": values},
    "podling.kube.generated_names": {"generate": accepting(generated_names.generate, DICE)},
    "podling.kube.http_transport": {"HttpTransportConfig": HttpTransportConfig},
    "podling.kube.informer": {"InformerFactory": InformerFactory},
    "podling.kube.reflector": {"Reflector": Reflector, "WATCH_SECONDS": watch_turns.WATCH_SECONDS},
}
"""Old module path -> the names whose objects differ from those in the current module."""
