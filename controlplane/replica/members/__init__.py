"""The cluster's membership, and the changes that add, remove, promote and update members."""
