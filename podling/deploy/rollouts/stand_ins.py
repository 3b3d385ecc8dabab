"""Reports the services that run a stand-in: a program of the node that replaces their image."""

from collections.abc import Callable

from podling.deploy import own_objects
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.objects import meta


async def notes(client: Client, project: str, is_stand_in: Callable[[str, str], bool]) -> list[str]:
    """Return a note for the user about each service that runs a stand-in instead of its image.

    `is_stand_in` is called with the image and the image ID of each container's status.
    """
    selector = f"{own_objects.INSTANCE}={project}"
    pods = (await client.list(kinds.POD, project, label_selector=selector)).items
    found = {
        (status["name"], status["image"])
        for pod in pods
        if not meta.is_deleting(pod)
        for status in pod.get("status", {}).get("containerStatuses", ())
        if is_stand_in(status.get("image", ""), status.get("imageID", ""))
    }
    return [
        f"{service} runs a program of the machine as a stand-in for the image {image}"
        for service, image in sorted(found)
    ]
