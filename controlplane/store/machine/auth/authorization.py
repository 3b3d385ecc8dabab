"""Checks the permissions that a request needs (etcd: server/etcdserver/apply/apply_auth.go).

The check runs before a request is carried out: on the receiving member for reads, and on every
member for replicated commands. A transaction needs permission for everything in its compares and in
both branches, whichever is taken, so that a refusal reveals nothing about unreadable keys.
"""

from collections.abc import Collection

from podling.controlplane.store import auth_requests
from podling.controlplane.store import requests as rq
from podling.controlplane.store.auth_requests import Identity
from podling.controlplane.store.errors import StoreError
from podling.controlplane.store.machine.auth.auth_store import AuthStore
from podling.controlplane.store.machine.leases import Leases


def check(auth: AuthStore, leases: Leases, who: Identity | None, request: object) -> None:
    """Raise unless `who` may make `request`, which is a replicated command or part of a
    transaction.

    Raises UserEmpty, UserNotFound, PermissionDenied and AuthOldRevision.
    """
    if not auth.enabled:
        return
    if isinstance(request, rq.PutRequest):
        _check_put(auth, leases, who, request)
    elif isinstance(request, rq.RangeRequest):
        auth.check_read(who, request.key, request.range_end)
    elif isinstance(request, rq.DeleteRangeRequest):
        auth.check_write(who, request.key, request.range_end)
        if request.prev_kv:
            auth.check_read(who, request.key, request.range_end)
    elif isinstance(request, rq.TxnRequest):
        for compare in request.compare:
            auth.check_read(who, compare.key, compare.range_end)
        for operation in (*request.success, *request.failure):
            check(auth, leases, who, operation)
        auth.check_authenticated(who)
    elif isinstance(request, rq.LeaseRevokeRequest | rq.LeaseKeepAliveRequest):
        check_lease_writable(auth, leases, who, request.id)
    elif isinstance(request, rq.LeaseGrantRequest | rq.CompactionRequest):
        auth.check_authenticated(who)
    elif not isinstance(request, auth_requests.AuthenticateRequest):
        auth.check_admin(who)


def check_lease_writable(
    auth: AuthStore, leases: Leases, who: Identity | None, lease_id: int
) -> None:
    """Require permission to write all keys of a lease, as is needed to decide when it ends.

    Raises UserEmpty, PermissionDenied and AuthOldRevision.
    """
    auth.check_authenticated(who)
    for key in _keys(auth, leases, who, lease_id):
        auth.check_write(who, key)


def check_lease_readable(
    auth: AuthStore, leases: Leases, who: Identity | None, lease_id: int
) -> None:
    """Require permission to read all keys of a lease, as is needed to list them. Raises as
    above.
    """
    auth.check_authenticated(who)
    for key in _keys(auth, leases, who, lease_id):
        auth.check_read(who, key)


def _check_put(
    auth: AuthStore, leases: Leases, who: Identity | None, request: rq.PutRequest
) -> None:
    auth.check_write(who, request.key)
    if request.lease:
        # Otherwise the key would be deleted with a lease that its writer cannot revoke.
        check_lease_writable(auth, leases, who, request.lease)
    if request.prev_kv:
        auth.check_read(who, request.key)


def _keys(
    auth: AuthStore, leases: Leases, who: Identity | None, lease_id: int
) -> Collection[bytes]:
    """Return the keys of a lease for which `who` needs permissions; none for an administrator.

    Raises AuthOldRevision.
    """
    lease = leases.get(lease_id)
    if lease is None or not lease.keys:
        return ()
    auth.check_current(who)
    try:
        auth.check_admin(who)
    except StoreError:
        return lease.keys
    return ()
