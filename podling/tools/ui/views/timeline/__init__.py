"""The view Timeline: every write, with its writer, its difference and its cause.

The page gets each row once, and then filters them and follows their causes by itself. So it works
the same in an exported file.
"""

from podling.tools.ui.endpoints import Endpoints
from podling.tools.ui.session import Session
from podling.tools.ui.views.timeline.feed import TimelineFeed


def endpoints(session: Session) -> Endpoints:
    feed = TimelineFeed(session)
    queries = {"timeline-difference": feed.difference, "timeline-export": feed.export}
    return Endpoints(queries, {"timeline": feed.rows})
