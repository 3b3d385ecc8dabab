"""Which schedules there are, and how long each may wait."""
