"""The ways into the API server: HTTP, gRPC, and calls from the same process."""
