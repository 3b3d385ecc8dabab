"""The view Workloads: the tree from owners to pods, and the details of any object."""

from functools import partial

from podling.ui.endpoints import Endpoints
from podling.ui.session import Session
from podling.ui.views.workloads import details, logs, overview
from podling.ui.views.workloads.watching import Watchers


def endpoints(session: Session) -> Endpoints:
    watchers = Watchers(session)
    return Endpoints(
        feeds={
            "workloads": partial(overview.feed, session, watchers),
            "object": partial(details.feed, session.client),
            "logs": partial(logs.feed, session.client, watchers),
        }
    )
