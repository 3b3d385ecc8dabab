"""Serves the access reviews and SelfSubjectReview, which are evaluated but never stored."""

from collections.abc import Mapping

from podling.controlplane.apiserver.access_control import AccessControl
from podling.controlplane.apiserver.authorization import access_reviews
from podling.controlplane.apiserver.registry.call import Call
from podling.controlplane.apiserver.rest.handlers.unstored import Answer
from podling.controlplane.apiserver.rest.objects import ObjectRequest
from podling.kube import kinds
from podling.kube.kinds import Kind
from podling.kube.objects import timestamps
from podling.kube.objects.meta import Object


class Reviews:
    """Provides an `unstored.Answer` for each review kind, in `answers`.

    The results reflect the current permissions, even if another server has just changed them.
    """

    def __init__(self, access: AccessControl) -> None:
        self._access = access
        self._authorizer = access.authorizer
        self.answers: Mapping[Kind, Answer] = {
            kinds.LOCAL_SUBJECT_ACCESS_REVIEW: self._local_subject_access,
            kinds.SELF_SUBJECT_ACCESS_REVIEW: self._self_subject_access,
            kinds.SELF_SUBJECT_REVIEW: self._self_subject,
            kinds.SELF_SUBJECT_RULES_REVIEW: self._self_subject_rules,
            kinds.SUBJECT_ACCESS_REVIEW: self._subject_access,
        }

    async def _subject_access(self, request: ObjectRequest, review: Object, call: Call) -> Object:
        await self._access.catch_up()
        return {**review, "status": access_reviews.subject_access(review, self._authorizer)}

    async def _local_subject_access(
        self, request: ObjectRequest, review: Object, call: Call
    ) -> Object:
        await self._access.catch_up()
        status = access_reviews.local_subject_access(review, request.namespace, self._authorizer)
        return {**review, "status": status}

    async def _self_subject_access(
        self, request: ObjectRequest, review: Object, call: Call
    ) -> Object:
        await self._access.catch_up()
        status = access_reviews.self_subject_access(review, call.user, self._authorizer)
        return {**review, "status": status}

    async def _self_subject_rules(
        self, request: ObjectRequest, review: Object, call: Call
    ) -> Object:
        await self._access.catch_up()
        status = access_reviews.self_subject_rules(review, call.user, self._access.index)
        return {**review, "metadata": {}, "status": status}

    async def _self_subject(self, request: ObjectRequest, review: Object, call: Call) -> Object:
        metadata = {"creationTimestamp": timestamps.format_time(call.now)}
        return {**review, "metadata": metadata, "status": access_reviews.self_subject(call.user)}
