"""What the members replicate: keys with their history, leases, and the commands that change them.

Pure: it takes the time as an argument, and waits for nothing.
"""
