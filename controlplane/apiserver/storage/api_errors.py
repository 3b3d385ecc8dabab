"""Converts storage errors into API errors. Pure."""

from podling.controlplane.apiserver.storage import interface as storage
from podling.kube.objects import errors
from podling.kube.objects.errors import ApiError


def to_api_error(error: storage.StorageError) -> ApiError:
    """Return the API error for a storage error.

    Clients retry on their own only if there is a Retry-After. A write with an unknown outcome has
    none, because only its author knows whether it is safe to repeat.
    """
    match error:
        case storage.OutcomeUnknown():
            return errors.Timeout(
                "the outcome of this write is unknown: it was handed to the cluster, which did not "
                "confirm it in time. It may have happened or may still happen; read the object "
                f"before trying again ({error})"
            )
        case storage.TooManyRequests():
            return errors.TooManyRequests(
                f"the store is busy, please try again later ({error})", retry_after=1
            )
        case storage.TooLarge():
            return ApiError(
                f"the object exceeds the store's size limit ({error})",
                code=413,
                reason="RequestEntityTooLarge",
            )
        case storage.Compacted():
            return errors.Expired(
                "The provided resource version is too old: the history before "
                f"{error.compact_revision} is gone."
            )
        case storage.Deposed():
            return errors.ServiceUnavailable(f"the write was refused: {error}")
        case storage.Undecryptable():
            return errors.InternalError(str(error))
        case storage.NoSpace():
            return ApiError(
                f"the store is full and rejects writes until space is freed ({error})",
                code=507,
                reason="InsufficientStorage",
            )
    # The store has waited for a leader already; a client that repeated this ten times on its own
    # would keep its user waiting for minutes.
    return errors.ServiceUnavailable(f"the store cannot be reached or has no quorum ({error})")
