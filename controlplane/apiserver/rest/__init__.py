"""The REST API, as one function from a request to a response.

`request_handler` limits, authorizes and dispatches requests. `objects` implements the verbs,
`handlers` the subresources and unstored kinds, and `paths` the non-resource paths. `rendering`
formats the responses. HTTP itself belongs in `frontends`, and logic that gRPC shares belongs in
`registry` and `watch_cache`.
"""
