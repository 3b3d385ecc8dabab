"""Records the objects that a node's proxies and DNS need, so that they restart without the API."""
