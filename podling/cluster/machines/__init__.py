"""The list of a cluster's machines, this machine's membership, and the messages between them."""
