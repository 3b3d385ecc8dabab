"""The view Traffic: from routes and callers to Services to pods, with rates and errors."""

from podling.tools.ui.endpoints import Endpoints
from podling.tools.ui.session import Session
from podling.tools.ui.views.traffic.feed import TrafficFeed


def endpoints(session: Session) -> Endpoints:
    return Endpoints(feeds={"traffic": TrafficFeed(session).follow})
