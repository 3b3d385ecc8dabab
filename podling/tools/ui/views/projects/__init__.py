"""The view Projects: the releases and logs of each project, and the copy of each volume."""

from functools import partial

from podling.tools.ui.endpoints import Endpoints, Feed
from podling.tools.ui.session import Session
from podling.tools.ui.views.projects import logs, releases
from podling.tools.ui.views.projects.volume_feed import VolumeFeed


def endpoints(session: Session) -> Endpoints:
    feeds: dict[str, Feed] = {
        "releases": partial(releases.feed, session),
        "project-logs": partial(logs.feed, session.client),
        "volumes": VolumeFeed(session).follow,
    }
    return Endpoints(feeds=feeds)
