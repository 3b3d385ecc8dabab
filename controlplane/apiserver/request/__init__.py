"""Parses API requests. Pure.

The request line becomes a `routes.Route`, and the query and body become `options` and an object.
Nothing here looks at the store, the cache or other objects.
"""
