"""The error of a rollout that has failed, with what the user is told about it."""

from collections.abc import Sequence

from podling.diagnosis.findings import Finding


class DeployFailed(Exception):
    def __init__(self, reason: str, services: Sequence[str] = (), remedy: str = "") -> None:
        super().__init__(reason)
        self.services = services
        self.remedy = remedy
        self.findings: Sequence[Finding] = ()
        self.log: Sequence[str] = ()
        """The last log lines of one of the failed services."""
        self.notes: Sequence[str] = ()
        """Further notes for the user, which are printed after the log."""
        self.outcome = ""
        """A sentence for the user about which version is running after the failure."""
