"""General asyncio building blocks: tasks, backoff, clocks, IDs, process lifecycle and logging.

Modules here deal with time, tasks, queues and processes, and know nothing of Raft, etcd or
Kubernetes. A file belongs here if it could be published as part of a general library. This package
imports no other Podling package.
"""
