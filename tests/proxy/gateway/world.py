"""A translation with the objects that it looks up, and its results in short forms."""

from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.proxy.gateway import api, gateway_services, sites, statuses
from podling.proxy.gateway.translation import Changes, Translation
from podling.proxy.http_core.table import Rule, Site
from tests.proxy.gateway import objects


class World:
    """It starts with the class `podling` and the Service `web`."""

    def __init__(self, *given: Object) -> None:
        self._others: dict[tuple[str, str], Object] = {}
        self.translation = Translation(lambda kind, key: self._others.get((kind.kind, key)))
        self.put(objects.gateway_class(), objects.service(), *given)

    def put(self, *given: Object) -> Changes:
        for obj in map(objects.stored, given):
            if obj["kind"] in api.PLURALS:
                self.translation.put(obj["kind"], meta.key(obj), obj)
            else:
                self._others[obj["kind"], meta.key(obj)] = obj
                self.translation.touch(obj["kind"], meta.key(obj))
        return self.translation.update()

    def remove(self, obj: Object) -> Changes:
        if self._others.pop((obj["kind"], meta.key(obj)), None):
            self.translation.touch(obj["kind"], meta.key(obj))
        else:
            self.translation.put(obj["kind"], meta.key(obj), None)
        return self.translation.update()

    def sites(self, key: str = "default/main") -> dict[int, Site]:
        attachments = self.translation.attachments[key].values()
        return sites.by_port(self.translation.gateways[key], attachments)

    def rules(self, host: str = "") -> list[Rule]:
        return list(self.sites()[80].listeners[0].hosts.get(host, ()))

    def parents(self, key: str = "default/site", kind: str = "HTTPRoute") -> list[dict[str, str]]:
        route = self.translation.routes[kind, key]
        status = statuses.of_route(route.source, api.CONTROLLER, route.parents, 0)
        return list(map(objects.reasons, status.get("parents", ())))

    def status(self, key: str = "default/main", kind: str = "Gateway") -> Object:
        """The status of a Gateway or ListenerSet, once the Gateway's Service has an address."""
        found = self.translation.parent(kind, key)
        assert found is not None
        gateway, parent = self.translation.gateways[found[0]], found[1]
        service = gateway_services.plan(gateway, None, "")
        if service is not None:
            service["status"] = {"loadBalancer": {"ingress": [{"ip": "10.0.0.1"}]}}
        programmed = gateway_services.programmed(gateway, service, "")
        attached = self.translation.attached_routes(found[0])
        if kind == "Gateway":
            return statuses.of_gateway(parent.source, gateway, programmed, attached, 0)
        return statuses.of_listener_set(parent.source, parent, programmed, attached, 0)

    def listeners(self, key: str = "default/main", kind: str = "Gateway") -> list[dict[str, str]]:
        return list(map(objects.reasons, self.status(key, kind)["listeners"]))
