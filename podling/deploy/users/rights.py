"""Makes the ServiceAccount, Role and RoleBinding of a project user: an account that may only
operate one project, or only watch it. Pure.
"""

import re
from collections.abc import Iterable
from typing import Final, NamedTuple, Self

from podling.cluster.errors import LauncherError
from podling.kube import kinds
from podling.kube.kinds import Kind
from podling.kube.objects import meta, project_code, project_users
from podling.kube.objects.meta import Object
from podling.kube.objects.project_labels import MANAGED_BY, MANAGER
from podling.node.isolation_levels import PROCESS

EXPIRES: Final = "podling.io/expires"
"""The annotation of a project user's ServiceAccount that says when their last token expires."""
READ_ONLY: Final = "podling.io/read-only"
"""The annotation of the ServiceAccount of a user who only gets the status and the logs."""
READ_ONLY_SUFFIX: Final = ".read-only"
"""What such a user's name ends with in a kubeconfig, so that a command can explain a refusal."""
ISOLATION: Final = "podling.io/isolation"
_NAME: Final = re.compile(r"[a-z]([-a-z0-9]{0,48}[a-z0-9])?")
_READ: Final = "get", "list", "watch"
_WRITE: Final = *_READ, "create", "update", "patch", "delete"
_RULES: Final = (
    ("", "configmaps persistentvolumeclaims secrets services", _WRITE),
    ("", "pods", (*_READ, "delete")),
    ("", "pods/attach pods/exec pods/portforward", ("create", "get")),
    ("", "namespaces pods/log pods/proxy", ("get",)),
    ("", "events", _READ),
    ("apps", "deployments", _WRITE),
    ("apps", "deployments/scale", ("get", "patch", "update")),
    ("apps", "replicasets", (*_READ, "delete")),
    ("apps", "daemonsets statefulsets", _READ),
    ("autoscaling", "horizontalpodautoscalers", _READ),
    ("batch", "cronjobs jobs", _WRITE),
    ("coordination.k8s.io", "leases", _WRITE),
    ("metrics.k8s.io", "pods", ("get", "list")),
    ("networking.k8s.io", "ingresses networkpolicies", _WRITE),
    ("policy", "poddisruptionbudgets", _WRITE),
    (project_code.GROUP, project_code.RESOURCE, project_code.VERBS),
)
"""The RBAC rules of a project user, as API group, resources and verbs.

If a writable kind could affect anything outside the namespace, `project_limits` must check it.
"""
_READER_RULES: Final = (("", "pods/log", ("get",)),)
"""Those of a read-only user. Any object could show a variable, so this user reads none, and gets
the project's status and logs from Podling's own paths.
"""


class ProjectUser(NamedTuple):
    project: str
    name: str

    @classmethod
    def of(cls, account: Object) -> Self:
        project, _, name = meta.name(account).partition(".")
        return cls(project, name)

    @property
    def account(self) -> str:
        """The name of the user's ServiceAccount."""
        return f"{self.project}.{self.name}"

    @property
    def role(self) -> str:
        """The name of the user's Role, and of their RoleBinding."""
        return f"podling-user-{self.name}"

    def check(self) -> None:
        """Raise LauncherError if the project's or the user's name is invalid or reserved."""
        for option, name in (("--project", self.project), ("--user", self.name)):
            if not _NAME.fullmatch(name):
                raise LauncherError(
                    f"{option} must be at most 50 lowercase letters, digits and hyphens, starting "
                    f"with a letter, not {name!r}"
                )
        if self.project in ("default", project_users.NAMESPACE) or self.project.startswith("kube-"):
            raise LauncherError(
                f"the namespace {self.project} belongs to the cluster; choose another --project"
            )


class Terms(NamedTuple):
    seconds: int
    needs_isolation: bool = True
    is_read_only: bool = False


def is_read_only(stored: Object) -> bool:
    return READ_ONLY in meta.annotations(stored)


def check_same_kind(stored: Object, terms: Terms) -> None:
    """Raise LauncherError if new terms would change what a user's earlier kubeconfigs may do."""
    if is_read_only(stored) != terms.is_read_only:
        user, kind = ProjectUser.of(stored), "can deploy" if terms.is_read_only else "is read-only"
        raise LauncherError(
            f"{user.name} {kind}, and all of a user's kubeconfigs have the same rights; choose "
            "another --user, or first end the present ones with --revoke"
        )


def check_namespace(stored: Object) -> None:
    """Raise LauncherError if a Namespace was not made by `podling deploy`, or is being deleted."""
    name = meta.name(stored)
    if meta.is_deleting(stored):
        raise LauncherError(f"the namespace {name} is being deleted; try again when it is gone")
    if meta.labels(stored).get(MANAGED_BY) != MANAGER:
        raise LauncherError(
            f"the namespace {name} was not made by `podling deploy`, and its user could read and "
            "change all that is in it; choose another --project, or make it a project's with: "
            f"podling kubectl label namespace {name} {MANAGED_BY}={MANAGER} --overwrite"
        )


def check_isolation(nodes: Iterable[Object]) -> None:
    """Raise LauncherError if any node runs its pods without Linux namespaces."""
    if bare := [meta.name(each) for each in nodes if meta.labels(each).get(ISOLATION) == PROCESS]:
        raise LauncherError(
            f"pods on {', '.join(bare)} have no namespaces of their own, so whoever deploys there "
            "can act as the user who runs the cluster; `podling doctor` says how to change that. "
            "If you trust this user with the whole cluster, add --without-isolation"
        )


def account(user: ProjectUser, project: Object, terms: Terms) -> Object:
    """Return a project user's ServiceAccount.

    The project's Namespace is its owner, so that the user is deleted with the project.
    """
    owner = {"apiVersion": "v1", "kind": "Namespace", "name": user.project}
    mark = project_users.ALWAYS if terms.needs_isolation else project_users.WHERE_POSSIBLE
    return _object(
        kinds.SERVICE_ACCOUNT,
        user.account,
        namespace=project_users.NAMESPACE,
        annotations={project_users.CONFINED: mark}
        | ({READ_ONLY: "true"} if terms.is_read_only else {}),
        ownerReferences=[owner | {"uid": meta.uid(project)}],
    )


def role(user: ProjectUser, *, is_read_only: bool = False) -> Object:
    rules = [
        {"apiGroups": [group], "resources": resources.split(), "verbs": [*verbs]}
        for group, resources, verbs in (_READER_RULES if is_read_only else _RULES)
    ]
    return _object(kinds.ROLE, user.role, namespace=user.project) | {"rules": rules}


def binding(user: ProjectUser) -> Object:
    subject = {"kind": "ServiceAccount", "namespace": project_users.NAMESPACE, "name": user.account}
    return _object(kinds.ROLE_BINDING, user.role, namespace=user.project) | {
        "roleRef": {"apiGroup": kinds.ROLE.group, "kind": "Role", "name": user.role},
        "subjects": [subject],
    }


def _object(kind: Kind, name: str, **metadata: object) -> Object:
    return {
        "apiVersion": kind.api_version,
        "kind": kind.kind,
        "metadata": {"name": name, **metadata},
    }
