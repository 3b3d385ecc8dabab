"""Has PostgreSQL's clients in a one-off pod of a database call that database. Pure."""

import re
from collections.abc import Mapping, Sequence
from typing import Final

from podling.kube.objects.postgres_containers import LOGIN

_CLIENTS: Final = frozenset(
    {"psql", "pg_dump", "pg_dumpall", "pg_restore", "pg_isready", "pgbench"}
    | {"createdb", "dropdb", "createuser", "dropuser", "vacuumdb", "reindexdb", "clusterdb"}
)
_NAMES_SERVER: Final = re.compile(
    r"-[A-Za-z]*?h|--host|(-d|--dbname=)?(postgres(ql)?://|(\w+=\S* +)*(host|hostaddr|service)=)"
)
_SCRIPT: Final = f"""{LOGIN}
export PGHOST="$2" PGDATABASE="${{PGDATABASE:-${{POSTGRES_DB:-$PGUSER}}}}"
shift 2 && exec "$@"
"""


def with_login(service: str, variables: Mapping[str, str], command: Sequence[str]) -> list[str]:
    """Return a command for a database's service, with a login if it is a client without a server.

    The new pod runs no server, so such a client would find none.
    """
    host = variables.get("PGHOST", "/")
    is_elsewhere = host not in (service, "localhost", "127.0.0.1") and not host.startswith("/")
    if _CLIENTS.isdisjoint(command[:1]) or is_elsewhere or any(map(_NAMES_SERVER.match, command)):
        return [*command]
    return ["sh", "-c", _SCRIPT, "sh", variables.get("PGPORT", ""), service, *command]
