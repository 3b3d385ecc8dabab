"""The HorizontalPodAutoscaler controller: metrics, the replica count, its limits."""
