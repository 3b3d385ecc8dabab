"""What a run has left in its cluster, in a form in which runs can be compared."""
