"""The files that record a cluster's processes and settings, its clock and its injected faults."""
