"""Where a release comes from, so that two folders with one name are told apart. Pure."""

import re

import msgspec


class Origin(msgspec.Struct, frozen=True, omit_defaults=True):
    kind: str
    """`compose file`, `Procfile` or `command`."""
    path: str
    subfolder: str = ""
    roots: tuple[str, ...] = ()
    """The repository's first commits. There are none outside git."""
    remotes: tuple[str, ...] = ()
    """Each is HOST/PATH, or the absolute path of another repository."""

    def __str__(self) -> str:
        if not self.hosted:
            return f"the {self.kind} of {self.path}"
        return f"the {self.kind} of {min(self.hosted)}/{self.subfolder}".rstrip("/")

    @property
    def hosted(self) -> set[str]:
        return {each for each in self.remotes if not each.startswith("/")}

    @property
    def repository(self) -> str:
        return self.path.removesuffix(self.subfolder).rstrip("/")


def remote_name(url: str) -> str:
    """Return what all URLs of a repository have in common, which includes no credential."""
    url = url.removeprefix("file://")
    if not url.startswith("/"):
        address = re.split("[?#]", re.sub("^.*@|^[-+.\\w]+://", "", url))[0]
        url = re.sub(r":(\d+/|/?)", "/", address, count=1).lower()
    return url.rstrip("/").removesuffix(".git").rstrip("/")


def is_same_place(old: Origin, new: Origin, *, has_old_commit: bool) -> bool:
    """Whether both are one folder, or the same subfolder in clones of one repository."""
    if not (old.roots and new.roots):
        return old.path == new.path
    if old.subfolder != new.subfolder:
        return False
    # A shallow clone has other roots than its repository.
    if has_old_commit or {*old.remotes} & {*new.remotes}:
        return True
    if old.repository in new.remotes or new.repository in old.remotes:
        return True
    # Projects that began from one template share their root, but not their remotes.
    is_related = bool({*old.roots} & {*new.roots}) or old.path == new.path
    return is_related and not (old.hosted and new.hosted)
