"""What the controllers of Deployments and `podling deploy` both need to know about them. Pure."""
