"""Checks the real Raft core in every state that it can reach within small bounds.

`bounds` say where a check starts, and what may happen in it. The `search` tries all orders of
those events and of all messages. It runs each on a `machine`, and judges it by `safety`.
"""
