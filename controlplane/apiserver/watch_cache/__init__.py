"""The watch cache, which serves lists and watches from memory.

One watch of the store feeds `watch_cache`, which keeps a `kind_cache` and the `watchers` for each
kind. `object_lists` and `watch_streams` serve requests from there. Objects are kept as bytes,
encoded once for all watchers. Decisions about writes belong in `registry`.
"""
