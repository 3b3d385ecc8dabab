#!/bin/bash
# Creates the database at the first start, as the POSTGRES_* variables say, then runs the server.
set -eo pipefail
case $1 in -*) set -- postgres "$@" ;; esac
[[ $1 = postgres && $2 != --version && $2 != -V ]] || exec "$@"
shift

mkdir -p "$PGDATA"
if [ "$EUID" = 0 ]; then
    owner=$(run-as postgres id -u)
    find -H "$PGDATA" /var/run/postgresql ! -uid "$owner" ! -type l -exec chown "$owner" {} +
    [ -z "$POSTGRES_INITDB_WALDIR" ] || {
        mkdir -p "$POSTGRES_INITDB_WALDIR"
        find -H "$POSTGRES_INITDB_WALDIR" ! -uid "$owner" ! -type l -exec chown "$owner" {} +
    }
    cd /
    exec run-as postgres "$0" postgres "$@"
fi
chmod 00700 "$PGDATA" || true

for name in POSTGRES_USER POSTGRES_PASSWORD POSTGRES_DB POSTGRES_INITDB_ARGS; do
    file=${name}_FILE
    [ -z "${!file}" ] || export "$name=$(<"${!file}")"
done
export POSTGRES_USER=${POSTGRES_USER:-postgres}
export POSTGRES_DB=${POSTGRES_DB:-$POSTGRES_USER}

# Init scripts that are not executable may use these two names, as in the image.
docker_process_sql() {
    psql --no-psqlrc --no-password --set ON_ERROR_STOP=1 \
        --username "$POSTGRES_USER" --dbname "$POSTGRES_DB" "$@"
}
psql=(docker_process_sql)

initialize() (
    method=${POSTGRES_HOST_AUTH_METHOD:-scram-sha-256}
    if [ -z "$POSTGRES_PASSWORD" ] && [ "$method" != trust ]; then
        echo "Error: Database is uninitialized and superuser password is not specified." >&2
        echo "       Set POSTGRES_PASSWORD, or POSTGRES_HOST_AUTH_METHOD=trust." >&2
        exit 1
    fi
    eval "options=($POSTGRES_INITDB_ARGS)"
    [ -z "$POSTGRES_INITDB_WALDIR" ] || options+=(--waldir "$POSTGRES_INITDB_WALDIR")
    # Unlike in the image, 127.0.0.1 is not trusted: it may be the whole machine's.
    initdb --username "$POSTGRES_USER" --pwfile <(printf '%s\n' "$POSTGRES_PASSWORD") \
        --auth-local trust --auth-host "$method" "${options[@]}"
    echo "host all all all $method" >>"$PGDATA/pg_hba.conf"
    echo "listen_addresses = '*'" >>"$PGDATA/postgresql.conf"

    # No client finds this first server, and no probe.
    PGHOST=$(mktemp -d /dev/shm/postgres-XXXXXX)
    export PGHOST
    trap 'rm -r "$PGHOST"' EXIT
    export PGPASSWORD=${PGPASSWORD:-$POSTGRES_PASSWORD}
    # pg_ctl hands the options to sh. The later ones win.
    words=
    for word in "$@" -c listen_addresses= -k "$PGHOST" -p "${PGPORT:-5432}"; do
        words+=" '${word//\'/\'\\\'\'}'"
    done
    pg_ctl --wait --options "$words" start
    [ "$POSTGRES_DB" = postgres ] || createdb --username "$POSTGRES_USER" -- "$POSTGRES_DB"
    for file in /docker-entrypoint-initdb.d/*; do
        case $file in
        *.sh | *.sql | *.sql.gz | *.sql.xz | *.sql.zst) echo "$0: running ${file#"$PODLING_ROOT"}" ;;
        esac
        case $file in
        *.sh) if [ -x "$file" ]; then "$file"; else . "$file"; fi ;;
        *.sql) docker_process_sql --file "$file" ;;
        *.sql.gz) gunzip --stdout "$file" | docker_process_sql ;;
        *.sql.xz) xz --decompress --stdout "$file" | docker_process_sql ;;
        *.sql.zst) zstd --decompress --stdout "$file" | docker_process_sql ;;
        esac
    done
    pg_ctl --wait --mode fast stop
    echo "PostgreSQL init process complete; ready for start up."
)

[ -s "$PGDATA/PG_VERSION" ] || initialize "$@"

# So that clients in this container need no password, as in the image.
password=$(sed 's/[\\:]/\\&/g' <<<"$POSTGRES_PASSWORD")
(umask 077 && printf '%s:*:*:*:%s\n' localhost "$password" 127.0.0.1 "$password" >/var/run/postgresql/pgpass)

# A relocated path is too long for a socket: there PGHOST is localhost. Only the hook that sets a new
# password uses the socket, through the same descriptor.
[ -z "$PODLING_ROOT" ] || {
    exec 9</var/run/postgresql
    set -- -c unix_socket_directories=/proc/self/fd/9 -c unix_socket_permissions=0700 "$@"
}
exec postgres "$@"
