"""The in-memory copy of another cluster, against which `podling preview` runs a command."""
