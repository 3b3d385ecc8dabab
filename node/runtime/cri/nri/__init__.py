"""The Node Resource Interface (NRI): plugins that observe, reject and adjust containers.

This package has NRI's transport and messages, and decides when each plugin is called. Source: the
README of github.com/containerd/nri.
"""
