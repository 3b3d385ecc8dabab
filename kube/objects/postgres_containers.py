"""Recognizes a project's PostgreSQL, and has the scripts that log in to it from inside. Pure."""

import re
from collections.abc import Iterator
from typing import Final

from podling.kube.objects import meta, volumes
from podling.kube.objects.database_roles import WANTED
from podling.kube.objects.meta import Object
from podling.kube.objects.project_labels import WRITES

IMAGE: Final = re.compile(r"postgres|postgis|pgvect|timescale|paradedb")
LOGIN: Final = """
export PGUSER="${POSTGRES_USER:-postgres}" PGPORT="$1" PGCONNECT_TIMEOUT=5
[ -z "$POSTGRES_USER_FILE" ] || read -r PGUSER <"$POSTGRES_USER_FILE" || :
[ -z "$POSTGRES_PASSWORD_FILE" ] || read -r POSTGRES_PASSWORD <"$POSTGRES_PASSWORD_FILE" || :
export PGPASSWORD="${POSTGRES_PASSWORD:-$PGPASSWORD}"
unset PGHOSTADDR PGSERVICE PGAPPNAME PGOPTIONS
[ -n "$PODLING_ROOT" ] || unset PGHOST
"""
"""It takes the port. A PGHOST of the user's could lead to the other server.

Only a stand-in without a mount namespace has PODLING_ROOT. The path of its socket is too long, so
its clients call localhost.
"""
_WAIT: Final = r"""
began=$(date +%s) patience=60
while
    { read -r pid; read -r _; read -r _; read -r PGPORT; read -r PGHOST; } <postmaster.pid
    PGHOST=$PGHOST pg_isready -q -d postgres
    state=$?
    [ $state != 0 ]
do
    [ $state != 1 ] || patience=500
    [ $(($(date +%s) - began)) -lt $patience ] || exit 0
    sleep 0.2 || sleep 1
done 2>/dev/null
"""
"""A server that is recovering gets more time, but less than that after which a hook has failed."""
_SET: Final = r"""
export PGHOST PGOPTIONS='-c synchronous_commit=local -c default_transaction_read_only=off
    -c log_statement=none -c log_min_duration_statement=-1'
set_password() {
    line=$(printf '%s\n' "$POSTGRES_PASSWORD" | head -n 1)
    printf '%s\n' "$line" "$line" | psql -Xwq -d postgres -c '\password'
}
rule='local postgres all trust # for podling.io/sets-password'
begin_rules_with() {
    cp -p pg_hba.conf pg_hba.podling &&
        { printf "$1"; grep -vxF "$rule" pg_hba.conf; } >pg_hba.podling &&
        sync pg_hba.podling && mv pg_hba.podling pg_hba.conf && kill -HUP "$pid"
}
if ! set_password && begin_rules_with "$rule\n"; then
    set_password || { sleep 1 && set_password; }
fi
! grep -qxF "$rule" pg_hba.conf || begin_rules_with ''
"""
r"""psql's `\password` sends only a hash. The commit does not wait for a standby, which can connect
only once the container counts as started.

If even the container's own socket asks for the former password, a rule opens it for a moment. A
rule that a power cut has left behind is removed at the next start.
"""
SET_PASSWORD: Final = f"""(
[ -z "$PODLING_ROOT" ] || {{ cd "$PODLING_ROOT" && exec 9<var/run/postgresql; }}
command -v psql && cd "${{PGDATA:-.}}" && [ -s PG_VERSION ] && [ ! -e standby.signal ] || exit 0
{LOGIN}
[ -n "$POSTGRES_PASSWORD" ] || exit 0
{_WAIT}{_SET}
) || :
"""
"""Gives the superuser of a starting server the password in POSTGRES_PASSWORD.

It is a postStart hook, whose failure would kill the server, so it always succeeds. A stand-in
without a mount namespace names its socket's directory by the descriptor 9.
"""


def candidates(pod: Object) -> Iterator[tuple[str, str]]:
    """Yield each claim, with its path, on which a project's pod or template may run a server.

    Of several services that write to one claim, only the one that looks like a server counts.
    """
    labels, claims = meta.labels(pod), dict(volumes.claims_of(pod))
    for container in pod["spec"].get("containers", ())[:1]:
        first = [*container.get("command", ()), *container.get("args", ()), "postgres"][0]
        is_likely = IMAGE.search(container.get("image", "")) and first.startswith(("postgres", "-"))
        for mount in container.get("volumeMounts", ()):
            claim = claims.get(mount["name"], "")
            sharing = labels.get(WRITES + claim)
            if sharing == "true" or (sharing and is_likely):
                yield claim, mount["mountPath"]


def has_data(claim: Object, path: str) -> bool:
    """Return whether a claim, which a container mounts at `path`, has a server's data."""
    return WANTED in meta.annotations(claim) or f"{path}/".startswith("/var/lib/postgresql/")
