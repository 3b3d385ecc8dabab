"""The server's side of each view. `podling/tools/ui/page/views` has the browser's."""

from podling.tools.ui.endpoints import Endpoints
from podling.tools.ui.session import Session
from podling.tools.ui.views import cluster, projects, timeline, traffic, workloads


def all_endpoints(session: Session) -> list[Endpoints]:
    return [view.endpoints(session) for view in (cluster, projects, workloads, timeline, traffic)]
