from podling.controlplane.apiserver import users
from podling.controlplane.apiserver.users import User
from tests.controlplane.apiserver.authentication.peer_certificate import certificate


def test_a_certificate_names_the_user_and_the_groups() -> None:
    found = users.identify(certificate(commonName="admin", organizationName="system:masters"))
    assert found == User("admin", ("system:masters", "system:authenticated"))


def test_without_a_name_the_caller_is_anonymous() -> None:
    assert users.identify(None) == users.ANONYMOUS_USER
    assert users.identify(certificate(organizationName="system:masters")) == users.ANONYMOUS_USER


def test_only_a_member_of_the_nodes_is_a_node() -> None:
    assert User("system:node:n-1", ("system:nodes",)).node_name == "n-1"
    assert User("system:node:n-1").node_name == ""
    assert User("n-1", ("system:nodes",)).node_name == ""
