"""Finds the images that deploys have built. They run in their own files, and have no registry."""

import asyncio
import contextlib
from collections.abc import Callable
from typing import Final

from podling.node.images.image_policy import ImagePolicy
from podling.node.images.image_store import Image, ImageStore
from podling.node.runtime.cri.cri_errors import CriError
from podling.node.runtime.cri.packed_images import ARRIVAL

_POLL: Final = 0.05


class BuiltImages:
    def __init__(
        self, store: ImageStore, policy: ImagePolicy, has_roots: Callable[[str], bool]
    ) -> None:
        """`has_roots` says whether an isolation level gives a container files of its own."""
        self._store = store
        self._policy = policy
        self._has_roots = has_roots

    def find(self, name: str, level: str) -> Image | None:
        image = None if self._obstacle(name, level) else self._store.find(name)
        # What was pulled is never pinned.
        is_built = image and image.pinned and name.endswith(f"@{image.manifest.digest}")
        return image if is_built else None

    async def wait_for(self, name: str, level: str, seconds: float = ARRIVAL) -> Image:
        """Take the place of a pull. Raises CriError."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(0 if self._obstacle(name, level) else seconds):
                while not self.find(name, level):  # noqa: ASYNC110 - another process stores it
                    await asyncio.sleep(_POLL)
        return self.require(name, level)

    def require(self, name: str, level: str, prefix: str = "") -> Image:
        """Raises CriError."""
        if image := self.find(name, level):
            return image
        absent = "has not reached this machine yet; see: podling image list"
        problem = self._obstacle(name, level) or absent
        raise CriError("not_found", f'{prefix}the built image "{name}" {problem}')

    def _obstacle(self, name: str, level: str) -> str:
        if not self._has_roots(level):
            return (
                'cannot run at the isolation level "process": prepare the machine for real images '
                "(`podling doctor` says how), or deploy with --no-build"
            )
        if not self._policy.accepts(name, signer=""):
            return "is refused by the image policy: it takes a rule without `keys`"
        return "" if "@" in name else "lacks its digest"
