"""The HTTP proxy that Ingress, Gateway API and the mesh share. It knows no Kubernetes object.

`table` describes what to serve, and `routing`, `rewriting` and `balancing` decide without I/O.
`http1_*` and `http2_*` turn bytes into the calls of `messages`, in both directions, so `exchange`
forwards a request without knowing the protocol of either side. `servers` opens the listeners.
"""
