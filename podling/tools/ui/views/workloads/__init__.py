"""The view Workloads: the tree from owners to pods, and the details of any object."""

from functools import partial

from podling.tools.ui.endpoints import Endpoints
from podling.tools.ui.session import Session
from podling.tools.ui.views.workloads import details, logs, overview
from podling.tools.ui.views.workloads.watching import Watchers


def endpoints(session: Session) -> Endpoints:
    watchers = Watchers(session)
    return Endpoints(
        feeds={
            "workloads": partial(overview.feed, session, watchers),
            "object": partial(details.feed, session.client, session.time),
            "logs": partial(logs.feed, session.client, watchers),
        }
    )
