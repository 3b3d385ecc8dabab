"""Gives the pods of an ordinary user many user and group IDs, from that user's subordinate ones."""
