"""The processes of nodes, which start in `process`, `shim` and `hollow_nodes`, and their parts."""

from podling.compat import old_names

old_names.restore(__name__)
