"""Linux's network configuration: netlink, links and routes, nftables, network namespaces.

No program (`ip`, `nft`) is needed. Nothing here knows of pods. Every call raises OSError.
"""
