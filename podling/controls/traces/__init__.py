"""The streams of writes, of their authors, and of Raft. They are loaded only when asked for."""
