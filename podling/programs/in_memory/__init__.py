"""A whole cluster in one process that can fork. It starts in `process`."""

from podling.compat import old_names

old_names.restore(__name__)
