"""Has the copies of volumes judged as `podling status` does, for a project's status or the page."""

from collections.abc import Sequence
from dataclasses import replace

from podling.aiokit.timing.clock import system_wall_clock
from podling.cluster.clients.api_client import ProbeError
from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.diagnosis import volume_picture
from podling.diagnosis.local_volumes import Volume
from podling.kube.objects.errors import ApiError
from podling.kube.objects.meta import Object
from podling.operate.machines import diagnosis
from podling.operate.volumes.commands import survey
from podling.operate.volumes.commands.records import Records


def picture(layout: Layout, volumes: Sequence[Volume], *, is_whole: bool) -> Object:
    """Return the `volume_picture` of `volumes`. This blocks, for seconds if a machine is lost.

    Unless they are the whole cluster's, it says nothing of any other volume or its files.
    """
    if not volumes:
        return volume_picture.unjudged(volumes, "", "none")
    try:
        records = Records(layout, lambda _: None)
        if why := records.why_none():
            return volume_picture.unjudged(volumes, f"there are no copies: {why}", "none")
        machines = diagnosis.observe(layout, records.cluster)
        situation = survey.situation(layout, records.cluster, machines, system_wall_clock())
    except (ApiError, LauncherError, ProbeError) as error:
        return volume_picture.not_checked(volumes, str(error))
    if not is_whole:
        names = {each.name for each in volumes}
        own = [each for each in situation.volumes if each.name in names]
        situation = replace(situation, volumes=own, aside={})
    return volume_picture.judged(situation)
