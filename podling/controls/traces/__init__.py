"""The streams of writes, of their authors, and of Raft. They are loaded only when asked for.

The causes of writes stay in memory. An annotation, as in tracing systems, would change the objects
that users study, wake controllers, and cost every cluster something.

Every replica's store has every write, but only the replica that served a request knows who sent it.
So a client reads `writes` from one replica and `writers` from all, and joins them by revision. A
work queue merges changes, so a write may have several causes. The page picks one, because a tree is
easier to read than a graph.
"""
