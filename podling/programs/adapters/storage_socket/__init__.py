"""The API server's storage in another process of this machine: the store's own.

Raft, the log and the keys have a process that nothing but the store uses, so that heartbeats, votes
and commits go on while the API server is busy. Only what crosses the Unix socket between the two
lives here: messages, the store's end, the API server's end.
"""
