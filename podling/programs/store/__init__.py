"""The process of a replica's store, which is one Raft member. It starts in `process`."""

from podling.compat import old_names

old_names.restore(__name__)
