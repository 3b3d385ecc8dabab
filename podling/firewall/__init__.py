"""The rules for packets that `podling.proxy` computes and `podling.node` puts in force. Pure.

They say which addresses may connect to which, and where the connections to a Service go.
"""
