"""The API server's storage in another process on this machine, reached over a Unix socket.

Raft, the log and the keys run in a dedicated store process, so that heartbeats, votes and commits
continue while the API server is busy. This package only holds the socket protocol: its messages,
the store's server and the API server's client.
"""
