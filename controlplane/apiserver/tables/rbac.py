"""Table columns for role bindings. Roles use the default columns."""

from typing import Any

from podling.controlplane.apiserver.tables import ages
from podling.controlplane.apiserver.tables.columns import AGE, NAME, Printer, text, wide
from podling.kube.objects import meta
from podling.kube.objects.meta import Object


def _binding(obj: Object, now: float) -> list[Any]:
    ref = obj.get("roleRef") or {}
    subjects: dict[str, list[str]] = {"User": [], "Group": [], "ServiceAccount": []}
    for subject in obj.get("subjects") or ():
        kind, name = subject.get("kind"), subject.get("name", "")
        if kind == "ServiceAccount":
            name = f"{subject.get('namespace', '')}/{name}"
        subjects.setdefault(kind, []).append(name)
    listed = (", ".join(subjects[kind]) for kind in ("User", "Group", "ServiceAccount"))
    return [meta.name(obj), f"{ref.get('kind')}/{ref.get('name')}", ages.age(obj, now), *listed]


BINDINGS = Printer(
    columns=(
        NAME,
        text("Role", "What is granted, as KIND/NAME."),
        AGE,
        wide("Users", "Users who have the role."),
        wide("Groups", "Groups whose members have the role."),
        wide("ServiceAccounts", "Service accounts that have the role, as NAMESPACE/NAME."),
    ),
    cells=_binding,
)
