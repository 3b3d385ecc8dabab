"""The HTTP proxy that Ingress, Gateway API and the mesh share. It knows no Kubernetes object.

`table` describes what to serve, and `routing`, `rewriting`, `replies` and `balancing` decide
without I/O. `servers` accepts clients. `http1_*` and `http2_*` turn bytes into the calls of
`messages`, so `exchange` and `call` forward a request without knowing the protocol of either side.

Everything runs in the callbacks of the event loop: a request on a kept connection needs no task.
"""
