"""The gRPC frontend, `podling.cluster.v1`, over the same core as the REST frontend.

This package only translates between messages and calls to the core. Rules about objects belong in
`registry` or `strategies`, so that both frontends enforce them.
"""
