"""Serves TokenRequests (`serviceaccounts/NAME/token`) and TokenReviews."""

from podling.controlplane.apiserver.admission.attributes import CREATE
from podling.controlplane.apiserver.authentication.authenticators import Authenticators
from podling.controlplane.apiserver.authentication.service_account_claims import BOUND_KINDS
from podling.controlplane.apiserver.authentication.service_accounts import ServiceAccountTokens
from podling.controlplane.apiserver.authorization.authz import Objects
from podling.controlplane.apiserver.registry.call import Call
from podling.controlplane.apiserver.registry.registry import Registry
from podling.controlplane.apiserver.resources.catalogue import Catalogue
from podling.controlplane.apiserver.rest.handlers.own_bodies import with_manager
from podling.controlplane.apiserver.rest.objects import ObjectRequest
from podling.controlplane.apiserver.storage import encoded
from podling.controlplane.apiserver.users import InvalidToken
from podling.kube import kinds
from podling.kube.kinds import Kind
from podling.kube.objects import errors, meta, timestamps
from podling.kube.objects.field_errors import FieldError
from podling.kube.objects.meta import Object
from podling.kube.patches import manager_entries

SECONDS, SECONDS_MIN, SECONDS_MAX = 3600, 600, 1 << 32
"""The default, shortest and longest lifetime of a token, in seconds."""
TOKEN_REQUEST = Kind("authentication.k8s.io", "v1", "TokenRequest", "tokenrequests", True)
_BOUND = {"Pod": kinds.POD, "Secret": kinds.SECRET, "Node": kinds.NODE}


class TokenRequests:
    """Issues service account tokens for TokenRequests. Raises ApiError or StorageError."""

    def __init__(
        self,
        registry: Registry,
        cached: Objects,
        catalogue: Catalogue,
        tokens: ServiceAccountTokens | None,
    ) -> None:
        """`tokens` is None if this server has no signing key."""
        self._registry = registry
        self._cached = cached
        self._catalogue = catalogue
        self._tokens = tokens

    async def create(self, request: ObjectRequest, body: Object, call: Call) -> Object:
        """Issue a token, and return the TokenRequest with it."""
        if self._tokens is None:
            text = "this server has no key to sign tokens with (--service-account-signing-key-file)"
            raise errors.ApiError(text, code=501, reason="NotImplemented")
        namespace, name = request.namespace, request.name
        body["spec"] = {"expirationSeconds": SECONDS, **(body.get("spec") or {})}
        body["metadata"] = {"name": name, "namespace": namespace, **meta.metadata(body)}
        body = with_manager(TOKEN_REQUEST, body, call, "token")
        managers = manager_entries.of(body)
        admission = call.admission(CREATE, request.kind, namespace, name, body, None, "token")
        await self._registry.admit(admission)
        account = await self._get(request.kind, namespace, name)
        spec = body.setdefault("spec", {})
        spec["audiences"] = spec.get("audiences") or list(self._tokens.audiences)
        spec["expirationSeconds"] = spec.get("expirationSeconds") or SECONDS
        _validate(name, spec)
        bound, node = await self._bound(account, spec.get("boundObjectRef"))
        if limit := self._tokens.max_expiration:
            spec["expirationSeconds"] = self._shorten(spec["expirationSeconds"], limit, call)
        token, expires = self._tokens.issue(account, bound, node, spec)
        return {
            "kind": "TokenRequest",
            "apiVersion": "authentication.k8s.io/v1",
            "metadata": {
                "name": name,
                "namespace": namespace,
                "uid": meta.uid(account),
                "managedFields": managers,
                "creationTimestamp": timestamps.format_time(call.now),
            },
            "spec": {"boundObjectRef": None, **spec},
            "status": {"token": token, "expirationTimestamp": timestamps.format_time(expires)},
        }

    @staticmethod
    def _shorten(seconds: int, limit: int, call: Call) -> int:
        if seconds <= limit:
            return seconds
        call.warn([f"requested expiration of {seconds} seconds shortened to {limit} seconds"])
        return limit

    async def _bound(
        self, account: Object, reference: Object | None
    ) -> tuple[Object | None, Object | None]:
        """Return the object to bind the token to and, if that is a scheduled pod, its node."""
        if reference is None:
            return None, None
        kind = reference.get("kind") or ""
        if kind not in BOUND_KINDS or reference.get("apiVersion") != "v1":
            version = reference.get("apiVersion") or ""
            version = version if "/" in version else f"/{version}"
            text = f"cannot bind token to object of type {version}, Kind={kind}"
            raise errors.BadRequest(text)
        namespace = "" if kind == "Node" else meta.namespace(account)
        name, uid = reference.get("name") or "", reference.get("uid")
        bound = self._cached.get(_BOUND[kind].resource, namespace, name)
        if bound is None or uid != meta.uid(bound):
            # Of the same name there may be a new one.
            bound = await self._get(_BOUND[kind], namespace, name)
        if uid and uid != meta.uid(bound):
            text = (
                f"the UID in the bound object reference ({uid}) does not match the UID in record. "
                "The object might have been deleted and then recreated"
            )
            raise errors.Conflict(kind=_BOUND[kind], name=meta.name(bound), message=text)
        if kind != "Pod":
            return bound, None
        spec = bound["spec"]
        if spec.get("serviceAccountName") != meta.name(account):
            raise errors.BadRequest(
                f'cannot bind token for serviceaccount "{meta.name(account)}" to pod running with '
                "different serviceaccount name."
            )
        node = spec.get("nodeName")
        return bound, self._cached.get(kinds.NODE.resource, "", node) if node else None

    async def _get(self, kind: Kind, namespace: str, name: str) -> Object:
        kv = await self._registry.get(self._catalogue.of(kind), namespace, name)
        return encoded.load(kind, kv)


class TokenReviews:
    """Provides the `unstored.Answer` that authenticates the token in a TokenReview."""

    def __init__(self, authenticators: Authenticators) -> None:
        self._authenticators = authenticators

    async def create(self, request: ObjectRequest, review: Object, call: Call) -> Object:
        spec = review.get("spec") or {}
        if not spec.get("token"):
            raise errors.BadRequest("token is required for TokenReview in authentication")
        audiences = spec.get("audiences") or self._authenticators.audiences
        try:
            found = await self._authenticators.token(spec["token"], audiences)
        except InvalidToken as error:
            return {**review, "status": {"user": {}, "error": str(error)}}
        user: Object = {"username": found.user.name, "groups": list(found.user.groups)}
        if found.user.uid:
            user["uid"] = found.user.uid
        if found.user.extra:
            user["extra"] = {key: list(values) for key, values in found.user.extra.items()}
        status = {"authenticated": True, "user": user, "audiences": list(found.audiences)}
        return {**review, "status": status}


def _validate(name: str, spec: Object) -> None:
    seconds, field = spec["expirationSeconds"], "spec.expirationSeconds"
    if seconds < SECONDS_MIN:
        wrong = FieldError.invalid(
            field, seconds, "may not specify a duration less than 10 minutes"
        )
    elif seconds > SECONDS_MAX:
        text = "may not specify a duration larger than 2^32 seconds"
        wrong = FieldError.invalid(field, seconds, text)
    else:
        return
    kind_name = "TokenRequest.authentication.k8s.io"
    raise errors.Invalid(kind=None, name=name, errors=[wrong], kind_name=kind_name)
