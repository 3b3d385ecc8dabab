"""Attributes in the form tables read best: `get pods/log web/a`, `list deployments.apps`."""

from podling.controlplane.apiserver import users
from podling.controlplane.apiserver.authorization.authz import Attributes
from podling.controlplane.apiserver.users import User
from podling.kube.objects import field_selectors


def user(name: str, *groups: str, **more: str) -> User:
    return User(name, (*groups, users.AUTHENTICATED), **more)


def attributes_of(who: User | str, text: str, fields: str = "") -> Attributes:
    """From `VERB /path`, or `VERB RESOURCE[/SUBRESOURCE][.GROUP] [NAMESPACE/][NAME]`."""
    caller = who if isinstance(who, User) else user(who)
    verb, what, *rest = text.split(" ")
    if what.startswith("/"):
        return Attributes(caller, verb, what)
    whole, _, group = what.partition(".")
    resource, _, subresource = whole.partition("/")
    namespace, _, name = "".join(rest).rpartition("/")
    return Attributes(
        caller,
        verb,
        is_resource=True,
        group=group,
        resource=resource,
        subresource=subresource,
        namespace=namespace,
        name=name,
        field_selector=field_selectors.parse(fields),
    )
