"""The CRI server, which implements sandboxes, containers and images with processes.

`rpc` is the gRPC layer and `*_calls` implement the methods. `pod_table` and `record_files` keep the
state, and `shim_client` has the shim start processes. `container_process`, `images`, `records`,
`statuses` and `pod_files` are pure. Forking and reaping belong to the shim.
"""
