"""The view Timeline."""

from podling.ui.endpoints import Endpoints
from podling.ui.session import Session


def endpoints(session: Session) -> Endpoints:
    return Endpoints()
