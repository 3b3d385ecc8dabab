"""The error with which a webhook or policy ends a request."""

from podling.controlplane.apiserver.admission.attributes import Admission
from podling.kube.objects.errors import ApiError


class Refusal(ApiError):
    """An error from dynamic admission, which is sent with the warnings collected so far.

    It has its own class whatever its code, so that the server does not take a webhook's 404 or 409
    for a fact about the store.
    """

    def __init__(self, admission: Admission, error: ApiError) -> None:
        super().__init__(error.message, code=error.code, reason=error.reason, details=error.details)
        self.warnings = admission.warnings
