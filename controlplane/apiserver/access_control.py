"""Access decided by what the watch cache knows, and by what the store knows before it is refused.

The roles, bindings and pods that decisions rest on may have been written a moment ago through
another server. So no request is denied on an old state: the cache catches up first. Allowing on an
old state is as quick as upstream's informers.
"""

from collections.abc import Awaitable, Callable
from typing import TypeVar

from podling.controlplane.apiserver import users
from podling.controlplane.apiserver.authorization import impersonation, node_graph, rbac
from podling.controlplane.apiserver.authorization.authz import (
    Attributes,
    AuthorizerChain,
    forbidden,
)
from podling.controlplane.apiserver.authorization.bootstrap_policy import policy
from podling.controlplane.apiserver.authorization.node_authorizer import NodeAuthorizer
from podling.controlplane.apiserver.authorization.node_graph import NodeGraph
from podling.controlplane.apiserver.authorization.rbac import RbacAuthorizer, RbacIndex
from podling.controlplane.apiserver.resources.catalogue import Catalogue
from podling.controlplane.apiserver.users import User
from podling.controlplane.apiserver.watch_cache.watch_cache import WatchCache
from podling.kube.objects import errors, meta

T = TypeVar("T")

PUBLIC = "system:public-info-viewer"
"""Lets all users read health and version: also while the store cannot be read, and says why."""


class AccessControl:
    """Node authoriser and RBAC, kept up to date by `follow`."""

    def __init__(self, catch_up: Callable[[], Awaitable[None]]) -> None:
        """`catch_up` waits until the default policy is there and the cache as new as the store."""
        self.catch_up = catch_up
        self._graph = NodeGraph()
        self.index = RbacIndex()
        self.index.load(obj for obj in policy.objects() if meta.name(obj) == PUBLIC)
        self.authorizer = AuthorizerChain(
            {"node": NodeAuthorizer(self._graph), "rbac": RbacAuthorizer(self.index)}
        )

    def follow(self, cache: WatchCache, catalogue: Catalogue) -> None:
        """To be called before the cache starts."""
        for index, kinds in ((self.index, rbac.KINDS), (self._graph, node_graph.KINDS)):
            cache.add_index(index, [each for each in catalogue if each.kind.kind in kinds])

    async def settle(self, user: User, decide: Callable[[], T]) -> T:
        """What `decide` returns for a request of `user`; what it raises, it raises twice."""
        try:
            return decide()
        except (errors.Forbidden, errors.NotFound):
            # Anonymous users must not be able to load the store.
            if users.AUTHENTICATED not in user.groups:
                raise
        await self.catch_up()
        return decide()

    async def authorize(self, attributes: Attributes) -> None:
        """Raises errors.Forbidden, or what keeps the cache from catching up."""
        if not self.authorizer.authorize(attributes).allowed:
            await self.settle(attributes.user, lambda: self._require(attributes))

    async def impersonate(self, wanted: User, request: Attributes) -> User:
        """The user as whom a request is carried out. Raises like `authorize`."""
        return await self.settle(
            request.user, lambda: impersonation.impersonate(wanted, request, self.authorizer)
        )

    def _require(self, attributes: Attributes) -> None:
        decision = self.authorizer.authorize(attributes)
        if not decision.allowed:
            raise forbidden(attributes, decision.reason)
