"""The processes of a run: its cluster, its operator and its steps."""
