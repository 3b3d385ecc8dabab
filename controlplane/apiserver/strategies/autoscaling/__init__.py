"""HorizontalPodAutoscaler, and the `/scale` subresource."""
