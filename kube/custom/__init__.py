"""The semantics of CustomResourceDefinitions (CRDs), as pure functions on plain dicts.

A version's `openAPIV3Schema` is parsed into a `Structural` once. Pruning, defaulting, validation,
the type table and the OpenAPI documents all read that. Nothing here uses a server, a store or a
clock.
"""
