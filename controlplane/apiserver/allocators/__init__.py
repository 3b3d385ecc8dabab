"""What Services hold of the cluster's common stock: addresses and node ports.

Several servers allocate them concurrently, so each claim is a key of the store, or a bit in one.
May live here: allocating, releasing, and repairing claims. Checking a Service belongs into
`strategies`.
"""
