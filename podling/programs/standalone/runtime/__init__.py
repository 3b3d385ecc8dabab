"""`podling runtime`: the CRI server and its shim, without a cluster."""
