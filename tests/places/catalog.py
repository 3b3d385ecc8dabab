"""The places, and what a process must find in each."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Place:
    name: str
    user: int
    home: str | None
    """None for a user who has neither `HOME` nor an entry in /etc/passwd."""
    traits: str
    """Exactly what `traits.py` must print there."""

    @property
    def is_container(self) -> bool:
        """Whether it has Docker's limits. The other places imitate whole machines."""
        return "container" in self.name

    @property
    def is_lived_in(self) -> bool:
        """Whether it has servers of its own, a default route, and its home on overlayfs."""
        return self.name.startswith("lived-in-")

    @property
    def is_privileged(self) -> bool:
        return self.user == 0 and not self.is_container


UNCONFINED = "user_namespace mount pidfd_getfd listener"
PLACES = {
    place.name: place
    for place in (
        Place("container-root", 0, "/root", "account home chown listener"),
        Place("container-user", 54321, None, "listener"),
        Place("ubuntu", 54322, "/home/user", "account home user_namespace pidfd_getfd listener"),
        Place("wsl-mirrored", 54323, "/home/user", "account home user_namespace mount pidfd_getfd"),
        Place("shared-server", 54325, "/home/user", f"account home {UNCONFINED} latin_1 noexec"),
        Place("network-home", 54326, "/home/user", f"account home {UNCONFINED} no_attributes"),
        Place("lived-in-root", 0, "/root", f"account home chown {UNCONFINED} network_namespace"),
        Place("lived-in-user", 54324, "/home/user", f"account home {UNCONFINED}"),
        Place("lived-in-container", 0, "/root", "account home chown listener"),
    )
}
