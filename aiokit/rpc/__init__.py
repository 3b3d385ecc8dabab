"""gRPC on the event loop, for the store's clients and peers, where grpcio costs too much per call.

Messages are bytes here, and nothing is known of protobuf. `framing` is the wire format, and
`connection` has what both ends share. `server` and `listeners` serve calls, and `client` makes
them. There is no load balancing, no retrying and no compression of what is sent.
"""
