"""Tells from a failed container's log that it needed more than the one user ID that it had."""

import re
from collections.abc import Collection, Iterator
from pathlib import Path
from typing import Final

from podling.node.isolation_levels import Feature
from podling.node.kubelet.logs.termination_messages import end_of_log
from podling.node.kubelet.planning.runtime_status import PodRuntime

REASON: Final = "MissingUserIDs"
MESSAGE: Final = (
    "The container failed to change its user or the owner of a file, because pods of this node "
    "have only one user ID. Install newuidmap (apt install uidmap, or dnf install shadow-utils), "
    "check the user's ID ranges with `podling doctor`, and run: podling down; podling up "
    "--user-ids subordinate"
)
_REFUSED: Final = re.compile(
    rb"(?im)^(?=.*(chown|chgrp|ownership|set(e|re|res)?[ug]id|(set ?|init)groups|switching to))"
    rb".*(invalid argument|not permitted)"
)


class MissingIds:
    """Examines each failed container of one pod once."""

    def __init__(self) -> None:
        self._examined: Collection[str] = ()

    def new_failures(self, runtime: PodRuntime, lacking: Collection[str]) -> Iterator[str]:
        """Yield the names of the containers that failed for lack of IDs since the last call."""
        if Feature.SUPPLEMENTAL_GROUPS not in lacking or Feature.NAMESPACES in lacking:
            return
        failed = [each for each in runtime.containers if each.ended and each.exit_code]
        examined, self._examined = self._examined, {each.id for each in failed}
        for each in failed:
            if each.id not in examined and _REFUSED.search(end_of_log(Path(each.log_path))):
                yield each.name
