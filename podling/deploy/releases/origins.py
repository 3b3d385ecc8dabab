"""Identifies the folder that a release is from, to tell apart two folders with one name. Pure."""

import re

import msgspec


class Origin(msgspec.Struct, frozen=True, omit_defaults=True):
    kind: str
    """What described the project: `compose file`, `Procfile`, `Dockerfile` or `command`."""
    path: str
    subfolder: str = ""
    roots: tuple[str, ...] = ()
    """The hashes of the repository's root commits. It is empty outside a git repository."""
    remotes: tuple[str, ...] = ()
    """The repository's git remotes, each as HOST/PATH or as an absolute local path."""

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
    """Normalize a git remote's URL to HOST/PATH, without its scheme, port or credentials."""
    url = url.removeprefix("file://")
    if not url.startswith("/"):
        address = re.split("[?#]", re.sub("^.*@|^[-+.\\w]+://", "", url))[0]
        url = re.sub(r":(\d+/|/?)", "/", address, count=1).lower()
    return url.rstrip("/").removesuffix(".git").rstrip("/")


def is_same_place(old: Origin, new: Origin, *, has_old_commit: bool) -> bool:
    """Return whether two origins are the same folder, or the same subfolder of clones of one
    repository.
    """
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
