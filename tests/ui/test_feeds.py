"""What the feeds tell a page, without a browser."""

import asyncio
import contextlib

import pytest

from podling.kube.client import kubeconfig
from podling.kube.client.transport import TransportError
from podling.tools.ui import session
from podling.tools.ui.views import all_endpoints, traffic

pytestmark = [pytest.mark.release, pytest.mark.e2e]

ROUTES = """
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: httproutes.gateway.networking.k8s.io
  annotations: {api-approved.kubernetes.io: unapproved}
spec:
  group: gateway.networking.k8s.io
  scope: Namespaced
  names: {kind: HTTPRoute, plural: httproutes}
  versions:
  - name: v1
    served: true
    storage: true
    schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: shop}
spec: {parentRefs: [{name: main}], rules: [{backendRefs: [{name: web, port: 80}]}]}
"""


async def test_routes_come_and_go_with_their_definition(podling_api):
    async def until(wanted):
        async for picture in pictures:
            found = [
                (s["kind"], s["name"]) for each in picture["services"] for s in each["sources"]
            ]
            if found == wanted:
                return picture
        return None

    async with (
        asyncio.timeout(90),
        session.opened(kubeconfig.load(podling_api.kubeconfig), None) as opened,
        contextlib.aclosing(traffic.endpoints(opened).feeds["traffic"]({})) as pictures,
    ):
        assert (await until([]))["nodes"] == 0
        podling_api.apply(ROUTES)
        assert (await until([("HTTPRoute", "shop")]))["services"][0]["name"] == "web"
        podling_api.delete("crd/httproutes.gateway.networking.k8s.io")
        assert (await until([]))["total"] == 0


@pytest.mark.parametrize("name", ["nodes", "workloads", "traffic"])
async def test_a_page_that_tries_again_gets_no_old_picture(podling_api, name):
    async with session.opened(kubeconfig.load(podling_api.kubeconfig), None) as opened:
        [feed] = [each.feeds[name] for each in all_endpoints(opened) if name in each.feeds]
        pictures = feed({})
        await anext(pictures)
        identifier = podling_api.directory.name.removeprefix("fork-")
        podling_api._parent.api.control("DELETE", f"forks/{identifier}")
        with pytest.raises(TransportError):
            async for _ in pictures:
                pass
        with pytest.raises(TransportError, match="cannot be read"):
            await anext(feed({}))
