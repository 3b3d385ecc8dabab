"""The simulated world: what components are handed instead of disks, sockets and processes.

Everything here stands behind an interface that a real thing has too, and passes the same contract
suite. It ships, because users simulate as well; of a real cluster only hollow nodes use it.
"""
