"""What people do in a running pod from outside: exec, attach, port-forward.

What may live here finds the requested container and the runtime's URL for it. What goes through
the connection is between the client and the runtime.
"""
