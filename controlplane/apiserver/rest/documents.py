"""Documents about the server: discovery, OpenAPI, and the keys that verify its tokens.

/api, /apis                            groups, versions and their resources
/openapi/v2, /openapi/v3               schemas
/openid/v1/jwks, /.well-known/openid-configuration
                                       keys of the tokens of service accounts
"""

from podling.controlplane.apiserver.discovery.discovery import Discovery, Document
from podling.controlplane.apiserver.discovery.issuer import IssuerDocuments
from podling.controlplane.apiserver.discovery.openapi import OpenApi
from podling.controlplane.apiserver.heavy_work import HeavyWork
from podling.controlplane.apiserver.request.messages import ApiRequest, ApiResponse
from podling.controlplane.apiserver.request.routes import Route
from podling.controlplane.apiserver.watch_cache.object_lists import ObjectLists
from podling.kube.objects import errors

HEAVY = 1 << 20
"""The approximate number of JSON values in all OpenAPI documents."""
FOR_EVER = "public, immutable, max-age=31536000"
"""The Cache-Control value for a document whose URL changes with its content."""
OF_GROUPS = ("/apis/", "/openapi/v3/apis/")
"""The path prefixes under which a new CRD may add documents."""


class RestDocuments:
    """Serves the discovery, OpenAPI and issuer documents, with headers for client caching."""

    def __init__(
        self,
        discovery: Discovery,
        openapi: OpenApi,
        issuer: IssuerDocuments | None,
        heavy: HeavyWork,
        lists: ObjectLists,
    ) -> None:
        self._discovery = discovery
        self._openapi = openapi
        self._issuer = issuer
        self._heavy = heavy
        self._lists = lists

    async def answer(self, request: ApiRequest, route: Route) -> ApiResponse:
        """Respond with the document at the request's path. Raises NotFound."""
        if route.path.startswith(("/apis", "/openapi/")) and not self._lists.is_loaded:
            # Until the cache has loaded, these lack all custom and aggregated kinds.
            await self._lists.refresh()
        document = await self._find(request, route)
        if document is None and route.path.startswith(OF_GROUPS):
            await self._lists.refresh()
            document = await self._find(request, route)
        if document is None:
            raise errors.NotFound()
        return _response(document, request)

    def paths(self) -> list[str]:
        issuer = self._issuer.paths() if self._issuer else []
        return [*self._discovery.paths(), *self._openapi.paths(), *issuer]

    async def _find(self, request: ApiRequest, route: Route) -> Document | None:
        accept = request.header("accept")
        if route.path.startswith("/openapi/"):
            return await self._heavy.run(HEAVY, self._openapi.edition().answer, route.path, accept)
        document = self._discovery.answer(route.path, accept)
        if document is None and self._issuer is not None:
            return self._issuer.answer(route.path)
        return document


def _response(document: Document, request: ApiRequest) -> ApiResponse:
    headers = {"ETag": document.etag, "Vary": "Accept"}
    requested_hash, digest = request.query.get("hash"), document.etag.strip('"')
    if requested_hash and requested_hash != digest:
        # The content has changed since the client got this address.
        there = f"{request.path}?hash={digest}"
        return ApiResponse(301, content_type=document.content_type, headers={"Location": there})
    if requested_hash:
        headers["Cache-Control"] = FOR_EVER
    elif document.cache_control:
        headers["Cache-Control"] = document.cache_control
    if request.header("if-none-match") == document.etag:
        return ApiResponse(304, content_type=document.content_type, headers=headers)
    return ApiResponse(200, document.body, content_type=document.content_type, headers=headers)
