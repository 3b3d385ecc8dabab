"""The Kubernetes API server: a core without sockets, and the frontends that serve it.

A request passes through these packages:

    frontends       receive it over HTTPS, over gRPC, or from the same process
    authentication  identifies the user
    request         parses the route, the options and the body
    flow_control    queues or refuses it when the server is busy
    authorization   decides whether the user may make the request
    rest            dispatches it to a verb or subresource handler, and renders the response
    registry        runs a write: default, admit, prepare, validate, compare-and-swap
    admission       holds the plugins that may change or reject the request
    strategies      hold the defaults, validation and warnings of each kind
    allocators      allocate cluster IPs and node ports before a Service is stored
    encryption      encrypts the configured resources on their way to the store
    storage         is the interface to the store, implemented for etcd and in memory
    watch_cache     keeps all objects in memory, and serves lists and watches

`resources` records the served kinds, `custom_resources` adds those of CRDs, and `discovery` and
`tables` describe and print them. `bootstrap` creates the system objects, and `server_leases`
publishes the server's endpoint. `heavy_work` keeps a large request from blocking the others.
`aggregation` forwards the requests for API groups of other servers, and `audit` logs who did what.

`api_core` assembles the parts, and `api_server` adds the sockets. Code that API clients share
belongs in `podling.kube`. This package never imports the store, the scheduler or the controllers.
"""
