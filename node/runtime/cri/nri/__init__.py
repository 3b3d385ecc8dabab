"""The Node Resource Interface: plugins that follow, refuse and adjust sandboxes and containers.

May live here: NRI's transport, its messages, and who is called when. Source: the README of
github.com/containerd/nri.
"""
