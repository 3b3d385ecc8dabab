"""A client gets the database's login only if it names no other server."""

import shlex

import pytest

from podling.deploy.one_off.database_clients import with_login


@pytest.mark.parametrize(
    ("host", "line", "gets_login"),
    [
        ("", "psql", True),
        ("localhost", "pg_dump -Fc shop", True),
        ("", "psql -Atc 'SELECT 1 WHERE host=2'", True),
        ("far", "psql", False),
        ("", "psql -h far", False),
        ("", "psql -Athfar", False),
        ("", "psql --host=far", False),
        ("", "psql postgresql://far/shop", False),
        ("", "psql -d 'user=a host=far'", False),
        ("", "pg_upgrade", False),
    ],
)
def test_which_commands_get_the_login(host, line, gets_login):
    given = shlex.split(line)
    made = with_login("db", {"PGHOST": host} if host else {}, given)
    assert made[-len(given) :] == given and (made != given) == gets_login
