"""The process of a replica: API server, scheduler and controllers. It starts in `process`."""

from podling.compat import old_names

old_names.restore(__name__)
