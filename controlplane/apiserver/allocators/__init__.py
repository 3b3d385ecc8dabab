"""Allocators of cluster IPs and node ports for Services.

Several API servers allocate concurrently, so each allocation (a "claim") is a key in the store, or
a bit in one. This package allocates, releases and repairs claims. Validation of Services belongs in
`strategies`.
"""
