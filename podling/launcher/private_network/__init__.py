"""Connects an ordinary user's private network to the machine, and to other hosts."""
