"""Makes the API behave as an earlier version of Kubernetes, or as one with other feature gates.

Objects are stored as 1.37 has them. Clients get a second catalog, whose records convert them like
any other version of a kind, so raising the version changes nothing in the store. Podling's own
controllers and nodes use the first catalog. Nothing here is imported unless a version is chosen.
"""
