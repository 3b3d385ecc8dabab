"""The store's errors, with etcd's exact messages (etcd: api/v3rpc/rpctypes/error.go).

Clients match on these messages, so they are part of the protocol. `status` is the name of the gRPC
status code that goes with each.

When an error is the outcome of a replicated command, the state machine returns it like any other
result, and the facade raises it.
"""


class StoreError(Exception):
    """The base of all errors of the store. Nothing was changed, unless a subclass says
    otherwise.
    """

    status = "UNKNOWN"
    text = "etcdserver: unknown error"

    def __init__(self) -> None:
        super().__init__(self.text)


class EmptyKey(StoreError):
    status = "INVALID_ARGUMENT"
    text = "etcdserver: key is not provided"


class KeyNotFound(StoreError):
    """A put that keeps the value or lease of a key that does not exist."""

    status = "INVALID_ARGUMENT"
    text = "etcdserver: key not found"


class ValueProvided(StoreError):
    status = "INVALID_ARGUMENT"
    text = "etcdserver: value is provided"


class LeaseProvided(StoreError):
    status = "INVALID_ARGUMENT"
    text = "etcdserver: lease is provided"


class TooManyOps(StoreError):
    status = "INVALID_ARGUMENT"
    text = "etcdserver: too many operations in txn request"


class DuplicateKey(StoreError):
    """A transaction would write one key twice, which has no meaning within one revision."""

    status = "INVALID_ARGUMENT"
    text = "etcdserver: duplicate key given in txn request"


class InvalidSortOption(StoreError):
    status = "INVALID_ARGUMENT"
    text = "etcdserver: invalid sort option"


class Compacted(StoreError):
    """The revision requested has been compacted."""

    status = "OUT_OF_RANGE"
    text = "etcdserver: mvcc: required revision has been compacted"

    def __init__(self, compact_revision: int) -> None:
        super().__init__()
        self.compact_revision = compact_revision
        """The oldest revision that can still be read."""


class FutureRevision(StoreError):
    status = "OUT_OF_RANGE"
    text = "etcdserver: mvcc: required revision is a future revision"


class NoSpace(StoreError):
    status = "RESOURCE_EXHAUSTED"
    text = "etcdserver: mvcc: database space exceeded"


class LeaseNotFound(StoreError):
    status = "NOT_FOUND"
    text = "etcdserver: requested lease not found"


class LeaseExists(StoreError):
    status = "FAILED_PRECONDITION"
    text = "etcdserver: lease already exists"


class LeaseTTLTooLarge(StoreError):
    status = "OUT_OF_RANGE"
    text = "etcdserver: too large lease TTL"


class RequestTooLarge(StoreError):
    status = "INVALID_ARGUMENT"
    text = "etcdserver: request is too large"


class TooManyRequests(StoreError):
    """Too many requests are in flight; nothing was proposed."""

    status = "RESOURCE_EXHAUSTED"
    text = "etcdserver: too many requests"


class NoLeader(StoreError):
    status = "UNAVAILABLE"
    text = "etcdserver: no leader"


class LeaderChanged(StoreError):
    """Leadership changed before the read was served."""

    status = "UNAVAILABLE"
    text = "etcdserver: leader changed"


class Timeout(StoreError):
    """The request timed out. A write may have happened, or may still happen."""

    status = "UNAVAILABLE"
    text = "etcdserver: request timed out"


class Stopped(StoreError):
    """This member is shutting down. A write in progress may or may not have happened."""

    status = "UNAVAILABLE"
    text = "etcdserver: server stopped"


class BadLeaderTransferee(StoreError):
    status = "FAILED_PRECONDITION"
    text = "etcdserver: bad leader transferee"


class NotCapable(StoreError):
    """Not every member understands the command yet: the cluster is being upgraded."""

    status = "FAILED_PRECONDITION"
    text = "etcdserver: not capable"


class RootUserMissing(StoreError):
    status = "FAILED_PRECONDITION"
    text = "etcdserver: root user does not exist"


class RootRoleMissing(StoreError):
    status = "FAILED_PRECONDITION"
    text = "etcdserver: root user does not have root role"


class UserExists(StoreError):
    status = "FAILED_PRECONDITION"
    text = "etcdserver: user name already exists"


class UserEmpty(StoreError):
    """A required name is empty, or the caller is anonymous while authentication is enabled."""

    status = "INVALID_ARGUMENT"
    text = "etcdserver: user name is empty"


class UserNotFound(StoreError):
    status = "FAILED_PRECONDITION"
    text = "etcdserver: user name not found"


class RoleExists(StoreError):
    status = "FAILED_PRECONDITION"
    text = "etcdserver: role name already exists"


class RoleNotFound(StoreError):
    status = "FAILED_PRECONDITION"
    text = "etcdserver: role name not found"


class RoleEmpty(StoreError):
    status = "INVALID_ARGUMENT"
    text = "etcdserver: role name is empty"


class AuthFailed(StoreError):
    """The user does not exist or the password is wrong. The error does not reveal which."""

    status = "INVALID_ARGUMENT"
    text = "etcdserver: authentication failed, invalid user ID or password"


class NoPasswordUser(StoreError):
    """A user without a password tried to log in with one. etcd has no dedicated status for this."""

    text = "auth: authentication failed, password was given for no password user"


class PasswordTooLong(StoreError):
    """The password exceeds the 72 bytes that bcrypt uses. etcd has no dedicated status for this."""

    text = "bcrypt: password length exceeds 72 bytes"


class PermissionNotGiven(StoreError):
    status = "INVALID_ARGUMENT"
    text = "etcdserver: permission not given"


class PermissionDenied(StoreError):
    status = "PERMISSION_DENIED"
    text = "etcdserver: permission denied"


class RoleNotGranted(StoreError):
    status = "FAILED_PRECONDITION"
    text = "etcdserver: role is not granted to the user"


class PermissionNotGranted(StoreError):
    status = "FAILED_PRECONDITION"
    text = "etcdserver: permission is not granted to the role"


class AuthNotEnabled(StoreError):
    status = "FAILED_PRECONDITION"
    text = "etcdserver: authentication is not enabled"


class InvalidAuthToken(StoreError):
    """The token is unknown here, or has expired from disuse. The client must log in again."""

    status = "UNAUTHENTICATED"
    text = "etcdserver: invalid auth token"


class VerifyOnly(StoreError):
    """This member has only the public key for tokens, so the client must log in at one that has the
    private key. etcd has no status of its own for this.
    """

    text = "auth: token signing attempted with verify-only key"


class InvalidAuthManagement(StoreError):
    """The change would leave no user who can manage users, or names an invalid key range."""

    status = "INVALID_ARGUMENT"
    text = "etcdserver: invalid auth management"


class AuthOldRevision(StoreError):
    """Users or roles changed before the request was applied, or since its signed token was issued.
    The client must retry, or log in again.
    """

    status = "INVALID_ARGUMENT"
    text = "etcdserver: revision of auth store is old"


class Corrupt(StoreError):
    """Members were found to have different data. Nothing is written until an operator disarms the
    alarm.
    """

    status = "DATA_LOSS"
    text = "etcdserver: corrupt cluster"


class EmptyWatchRange(StoreError):
    """The watch's key range is empty. This is sent as the reason of a cancelled watch, not as a
    status.
    """

    status = "INVALID_ARGUMENT"
    text = "mvcc: watcher range is empty"


class DuplicateWatchID(StoreError):
    """The watch ID is already in use. This is sent as the reason of a cancelled watch, not as a
    status.
    """

    status = "INVALID_ARGUMENT"
    text = "mvcc: duplicate watch ID provided on the WatchStream"


class SessionExpired(StoreError):
    """The lease ended while its owner waited for a lock."""

    text = "mutex: session is expired"


class ElectionNotLeader(StoreError):
    """The caller is not, or is no longer, the leader of the election."""

    text = "election: not leader"


class ElectionNoLeader(StoreError):
    text = "election: no leader"


class MissingLeaderKey(StoreError):
    text = '"leader" field must be provided'


class MemberNotFound(StoreError):
    status = "NOT_FOUND"
    text = "etcdserver: member not found"


class MemberExists(StoreError):
    status = "FAILED_PRECONDITION"
    text = "etcdserver: member ID already exist"


class PeerUrlExists(StoreError):
    status = "FAILED_PRECONDITION"
    text = "etcdserver: Peer URLs already exists"


class BadMemberUrls(StoreError):
    status = "INVALID_ARGUMENT"
    text = "etcdserver: given member URLs are invalid"


class NotEnoughStarted(StoreError):
    """After the change, too few members would ever have been started to form a quorum."""

    status = "FAILED_PRECONDITION"
    text = "etcdserver: re-configuration failed due to not enough started members"


class UnhealthyCluster(StoreError):
    """Some members are disconnected, so the change could cost the quorum."""

    status = "UNAVAILABLE"
    text = "etcdserver: unhealthy cluster"


class MemberNotLearner(StoreError):
    status = "FAILED_PRECONDITION"
    text = "etcdserver: can only promote a learner member"


class LearnerNotReady(StoreError):
    status = "FAILED_PRECONDITION"
    text = "etcdserver: can only promote a learner member which is in sync with leader"


class TooManyLearners(StoreError):
    status = "FAILED_PRECONDITION"
    text = "etcdserver: too many learner members in cluster"


class NotForLearners(StoreError):
    """This member is a learner, which serves only local reads. The client must ask another
    member.
    """

    status = "FAILED_PRECONDITION"
    text = "etcdserver: rpc not supported for learner"


class NotLeader(StoreError):
    """Only the leader serves this request, and this member is not the leader."""

    status = "FAILED_PRECONDITION"
    text = "etcdserver: not leader"
