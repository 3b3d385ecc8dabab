"""What Podling's runtime and kubelet agree on beyond CRI, mostly annotations of containers."""

from typing import Final

PROJECT: Final = "podling.io/project"
"""The directory of the mapped project that is mounted in the container."""
COPY_ON_WRITE: Final = "podling.io/copy-on-write"
"""The mounts of that project in which the container may write, as a JSON list of paths."""
OVER_MEMORY: Final = "podling.io/over-memory-limit"
"""The message about a container that has exceeded a memory limit which no cgroup enforces."""
OOM_KILL: Final = "podling.io/oom-kill"
"""Present if the runtime has sent SIGKILL for that reason."""
KILLED_WORKERS: Final = "podling.io/killed-workers"
"""How many processes the kernel has killed for their memory while the container went on."""
OPEN_DATABASE: Final = "podling.io/open-database"
"""The message about a database that lets the machine's programs in without a password."""
PATH_NOT_GIVEN: Final = "podling.io/path-not-given"
"""The message about a container that has failed on a path of the node that is closed to it."""
NOT_ALONE: Final = "podling.io/not-alone"
"""The names of the containers that run beside this one and share its localhost, with commas."""
BESIDE_POSTGRES: Final = "podling.io/beside-postgres"
"""Present if the name of one of their images suggests PostgreSQL, which may start later."""
CODE_AT: Final = "podling.io/code-at"
"""The path of a container's packed code, beside /app."""
CODE_READ_ONLY: Final = "podling.io/code-read-only"
"""Present if the container may not write to that code."""
FILL_VOLUMES: Final = "podling.io/fill-volumes"
"""A JSON object with the path from which each empty volume is filled, by its mount path."""
SIGNAL_ALL: Final = "podling.io/signal-all"
"""Present if the stop signal is for the programs under the container's shell or npm."""
ULIMITS: Final = "podling.io/ulimits"
"""A JSON list with the number, the soft value and the hard value of each resource limit."""
MAY_COMPLETE: Final = "podling.io/may-complete"
"""Present if the reason `Completed` is only for a container that nobody has stopped."""
STOPPED: Final = "podling.io/stopped"
"""Present once the runtime has begun to stop such a container."""
CONFINED: Final = "podling.io/confined"
"""Present in the sandbox of a pod that a project's user has written."""
WHERE_POSSIBLE: Final = "where-possible"
"""The value with which such a pod may run without namespaces."""
LIMITED: Final = "podling.io/limited-reach"
"""Present in the sandbox of such a pod, unless an earlier release has deployed it."""
MACHINE_PORTS: Final = "podling.io/machine-ports"
"""The ports of the machine's servers that it may call, with commas, or else ALL_PORTS."""
ALL_PORTS: Final = "all"
OF_EARLIER_DEPLOY: Final = "podling.io/of-earlier-deploy"
"""Present if the container keeps the reach that it had when an earlier release deployed it."""
MERGED_EVENTS: Final = "podling-merged-events"
"""The metadata of `GetContainerEvents` by which a kubelet lets large pods' events be merged."""
OLD_SHIM: Final = (
    "the node's shim is from an earlier release, and cannot run one-off commands; to replace it, "
    "run `podling down` and `podling up` on its machine, which restarts the pods there, and "
    "empties what they keep outside volumes"
)
"""The refusal of a container that awaits a client. Waiting does not help."""


def rest_seconds(containers: int) -> float:
    """Return how long a pod's changes are collected before all its containers are looked at.

    Looking after each change would cost the square of their number. Ordinary pods do not wait.
    """
    return containers * 0.001 if containers > 16 else 0.0
