"""The streams of all writes and of who made them. They are loaded and run only when asked for."""
