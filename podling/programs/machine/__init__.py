"""The process of the machine agent, in a cluster of several machines."""
