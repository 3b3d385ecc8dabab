"""What a hollow kubelet has in place of the parts that need real containers.

Source: Kubernetes' kubemark, whose hollow kubelet replaces the same parts.
"""

from podling.kube.objects.meta import Object
from podling.node.kubelet.logs.log_directory import LogDirectory
from podling.node.kubelet.probes.prober import Answer, Prober, Target


class HollowProber(Prober):
    """Every probe and every lifecycle hook succeeds."""

    async def start(self) -> None:
        """It needs no HTTP session."""

    async def ask(self, question: Object, target: Target, timeout: float) -> Answer:
        return Answer(True, "")


class HollowLogDirectory(LogDirectory):
    """Creates and removes no files."""

    def make(self, pod: Object, container: str = "") -> None:
        pass

    def link(self, pod: Object, container: str, container_id: str, log_path: str) -> None:
        pass

    def remove_pod(self, pod: Object) -> None:
        pass
