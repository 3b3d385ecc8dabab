"""The SQL and the shell commands that run in a server's container, with the image's programs."""

from typing import Final

from podling.kube.objects.database_roles import OWN_NAME
from podling.kube.objects.postgres_containers import LOGIN
from podling.operate.databases.configuration import PASSWORD

PSQL: Final = f"""{LOGIN}
export PGAPPNAME=podling PGOPTIONS='-c search_path=pg_catalog -c statement_timeout=0 -c jit=off
    -c log_statement=none -c log_min_duration_statement=-1 -c default_transaction_read_only=off'
exec psql -XwqAt -v ON_ERROR_STOP=1 -d postgres -c "$2"
"""
"""It takes the port and the SQL."""
RELOAD: Final = 'read -r pid <"$PGDATA/postmaster.pid" && kill -HUP "$pid"'
"""Unlike `pg_reload_conf`, this works while waiting clients hold all of a server's connections."""
BASE_BACKUP: Final = f"""
mkdir -p "$PGDATA" && rm -rf "$PGDATA"/*
unset PGHOSTADDR PGSERVICE
exec pg_basebackup -w -D "$PGDATA" -X stream -c fast --no-manifest -S "$3" \\
    -d "host=$1 port=$2 user={OWN_NAME} sslmode=require channel_binding=require connect_timeout=10
        application_name=pg_basebackup keepalives_idle=10 keepalives_interval=5 keepalives_count=3"
"""
"""It takes the primary's address and port, and the slot. A new volume may have been seeded."""

_OURS: Final = f"'^{OWN_NAME}_[0-9]+$'"
_OBSTACLE: Final = f"""CASE
    WHEN pg_is_in_recovery() THEN 'it is a standby of another server'
    WHEN current_setting('wal_level') = 'minimal' OR current_setting('hot_standby') = 'off'
        OR current_setting('max_wal_senders')::int < 3
        OR current_setting('max_replication_slots')::int < 2
        THEN 'its settings rule out replication'
    WHEN EXISTS (SELECT FROM pg_tablespace WHERE spcname !~ '^pg_') THEN 'it has tablespaces'
    WHEN EXISTS (SELECT FROM pg_replication_slots WHERE NOT temporary AND slot_name !~ {_OURS})
        THEN 'it has replication slots of its own'
    WHEN EXISTS (SELECT FROM pg_subscription) OR EXISTS (
            SELECT FROM pg_stat_replication WHERE usename <> '{OWN_NAME}'
            AND state IN ('catchup', 'streaming') AND application_name <> 'pg_basebackup')
        OR current_setting('synchronous_standby_names') !~ '^({OWN_NAME}_[0-9]+)?$'
        THEN 'it has replication of its own'
    WHEN current_setting('hba_file') <> current_setting('data_directory') || '/pg_hba.conf'
        THEN 'its pg_hba.conf is outside the data directory'
    ELSE coalesce((
        SELECT 'its command line sets ' || min(name) FROM pg_settings WHERE source = 'command line'
        AND (name IN ('synchronous_standby_names', 'primary_conninfo', 'primary_slot_name')
            OR (name, setting) IN (('ssl', 'off'), ('max_slot_wal_keep_size', '-1')))), '')
END"""
_WEAKNESSES: Final = """ARRAY(
    SELECT DISTINCT lower(it) FROM (
        SELECT name || '=' || current_setting(name)
        FROM unnest(ARRAY['synchronous_commit', 'fsync', 'full_page_writes']) AS name
        UNION SELECT unnest(setconfig) FROM pg_db_role_setting) AS settings (it)
    WHERE it ~* '^(synchronous_commit|fsync|full_page_writes)=(off|false|no|0|local|remote_write)$'
    ORDER BY 1)"""
OBSERVE: Final = f"""SELECT json_build_object(
    'system', (SELECT ((system_identifier + 2::numeric ^ 64) % (2::numeric ^ 64))::numeric(20)::text
        FROM pg_control_system()),
    'timeline', (SELECT max(('x' || left(name, 8))::bit(32)::int)
        FROM pg_ls_waldir() WHERE name ~ '^[0-9A-F]{{24}}$'),
    'position', CASE WHEN pg_is_in_recovery()
        THEN greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn())
        ELSE pg_current_wal_lsn() END - '0/0',
    'replayed', coalesce(pg_last_wal_replay_lsn() - '0/0', 0),
    'is_standby', pg_is_in_recovery(),
    'is_receiving', EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming'),
    'awaited', current_setting('synchronous_standby_names'),
    'streams', (SELECT coalesce(json_object_agg(application_name, json_build_object(
            'flushed', flush_lsn - '0/0', 'replayed', coalesce(replay_lsn - '0/0', 0),
            'is_awaited', sync_state = 'sync' AND state = 'streaming')), '{{}}')
        FROM pg_stat_replication
        WHERE usename = '{OWN_NAME}' AND application_name ~ {_OURS} AND flush_lsn IS NOT NULL),
    'slots', (SELECT coalesce(json_object_agg(slot_name, coalesce(wal_status <> 'lost', false)),
            '{{}}')
        FROM pg_replication_slots WHERE slot_name ~ {_OURS}),
    'obstacle', {_OBSTACLE},
    'weaknesses', {_WEAKNESSES},
    'needs_restart', EXISTS (SELECT FROM pg_settings WHERE pending_restart))"""
"""It returns a `Server`. The timeline is the latest of which the server has any log."""
BUILD: Final = """SELECT json_build_object(
    'version', current_setting('server_version_num')::int / 10000,
    'architecture', coalesce(substring(version() FROM ' on ([^-]+)-'), ''),
    'collations', (SELECT coalesce(string_agg(pg_collation_actual_version(id), ' ' ORDER BY id), '')
        FROM (SELECT min(oid::bigint)::oid FROM pg_collation
            WHERE collprovider IN ('c', 'i') AND collname !~* '^(c|posix|ucs_basic)([.].*)?$'
            GROUP BY collprovider) AS each (id)),
    'extensions', ARRAY(SELECT name || ' ' || default_version FROM pg_available_extensions))"""
"""It returns a `Build`. All collations of one library have that library's version."""
NEEDS: Final = """SELECT json_build_array(
    current_setting('ssl') = 'off', current_setting('max_slot_wal_keep_size') = '-1',
    (SELECT sum(pg_database_size(oid)) FROM pg_database))"""
CREATE_ROLE: Final = f"""
SET synchronous_commit = local;
SET password_encryption = 'scram-sha-256';
DO $$ BEGIN
    IF to_regrole('{OWN_NAME}') IS NULL THEN CREATE ROLE {OWN_NAME}; END IF;
    EXECUTE format('ALTER ROLE {OWN_NAME} LOGIN REPLICATION PASSWORD %L',
        split_part(pg_read_file('{PASSWORD}'), ':', 5));
END $$"""
"""The server reads the password itself, since other users can see a command line."""
CHECKPOINT: Final = "CHECKPOINT"
POSITION: Final = "SELECT pg_current_wal_lsn() - '0/0'"
PROMOTE: Final = "SELECT pg_promote(true, 5)"


def create_slot(name: str) -> str:
    return f"""SELECT pg_create_physical_replication_slot('{name}', true)
        WHERE NOT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = '{name}')"""


def drop_slot(name: str) -> str:
    """A slot that is in use is only freed, and dropped by the next call."""
    return f"""SELECT CASE WHEN active THEN pg_terminate_backend(active_pid)::text
        ELSE pg_drop_replication_slot(slot_name)::text END
        FROM pg_replication_slots WHERE slot_name = '{name}'"""
