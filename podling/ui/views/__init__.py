"""The server's side of each view. `podling/ui/page/views` has the browser's."""

from podling.ui.endpoints import Endpoints
from podling.ui.session import Session
from podling.ui.views import cluster, timeline, traffic, workloads


def all_endpoints(session: Session) -> list[Endpoints]:
    return [view.endpoints(session) for view in (cluster, workloads, timeline, traffic)]
