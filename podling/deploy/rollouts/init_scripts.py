"""Tells from a database's log whether its init scripts have finished. Pure.

The images of PostgreSQL, MySQL, MariaDB and MongoDB run them only on an empty volume. So after a
script has failed, the next start succeeds, but the database is only partly initialized.
"""

import re
from typing import Final

from podling.diagnosis.wording import kubectl
from podling.kube.objects.meta import Object
from podling.kube.objects.project_labels import FAILED_INIT

FOLDER: Final = "/docker-entrypoint-initdb.d"
_BEGUN: Final = re.compile(rf"(running|sourcing) {FOLDER}/")
_ENDED: Final = re.compile("init process (complete|done)")


def are_mounted(container: Object) -> bool:
    return any(it["mountPath"].startswith(FOLDER) for it in container.get("volumeMounts", ()))


def are_unfinished(start: str, end: str) -> bool:
    """Return whether a container began its init scripts and has not finished them.

    `start` and `end` are the first and the last part of its log.
    """
    return bool(_BEGUN.search(start + end)) and not have_ended(start + end)


def have_ended(log: str) -> bool:
    return bool(_ENDED.search(log))


def failure_message(project: str, service: str, claim: str) -> str:
    delete = kubectl(project, "delete", f"deployment/{service}", f"pvc/{claim}")
    return (
        f"an init script of {service} has failed, and is not run again on the volume {claim}. "
        f"Correct it, delete that volume with `{delete}`, and deploy again. To keep the volume as "
        f"it is, run: {kubectl(project, 'annotate', f'pvc/{claim}', f'{FAILED_INIT}-')}"
    )
