"""Checks the machine's image store, for `podling up` and `podling status`."""

from collections.abc import Callable, Iterator

from podling.cluster.layout import Layout
from podling.node.images.image_store import ImageStore


def recover(layout: Layout, say: Callable[[str], None]) -> None:
    """Mend what a power cut has left, as far as the store's own files allow."""
    try:
        ImageStore(layout.image_store).recover(say)
    except OSError as error:
        say(f"warning: cannot check the images in {layout.image_store}: {error}")


def problems(layout: Layout) -> Iterator[str]:
    """Yield a problem, with its remedy, for each damaged image."""
    store = ImageStore(layout.image_store)
    try:
        if store.has_damaged_index():
            yield (
                f"the list of images in {layout.image_store} is damaged, so pods find none; "
                "get each again with `podling image pull NAME` or `podling image load FILE`"
            )
        for name in store.damaged():
            yield (
                f"the image {name} is damaged; mend it with `podling image pull {name}` or "
                f"`podling image load FILE`, or remove it with: podling image remove {name}"
            )
    except OSError as error:
        yield f"the images in {layout.image_store} cannot be read: {error}"
