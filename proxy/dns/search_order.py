"""Gives the pods of a compose file the order in which Compose looks names up.

A pod tries `api.example.com` with each search domain before it tries the name itself. If one of the
machine's domains has a wildcard record, that captures every outside name. Compose tries the name
first. The pod's `ndots` cannot be lowered instead, because musl would then never complete the name
of a Service in another namespace.
"""

import contextlib
from collections.abc import Callable

from podling.proxy.dns import wire
from podling.proxy.dns.upstream import Upstream, UpstreamError
from podling.proxy.dns.wire import Query

_CODE = 0x0F


class SearchOrder:
    """`has_missed` says whether a client has just asked for a name below the cluster's domain."""

    def __init__(self, upstream: Upstream, has_missed: Callable[[str, str], bool]) -> None:
        self._upstream = upstream
        self._has_missed = has_missed

    async def is_captured(self, query: Query, client: str) -> bool:
        """Whether a name is another one with a search domain, and that one exists by itself."""
        name = query.name.lower().removesuffix(".")
        for domain in self._upstream.searches():
            stem = name.removesuffix(f".{domain.lower()}")
            # The earlier miss shows that the resolver has added the domain, and not the program.
            if stem != name and "." in stem and self._has_missed(client, stem):
                with contextlib.suppress(UpstreamError):
                    alone = await self._upstream.ask(wire.question(query, f"{stem}."), whole=False)
                    return not alone[3] & _CODE
        return False
