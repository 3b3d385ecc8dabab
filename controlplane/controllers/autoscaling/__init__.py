"""The HorizontalPodAutoscaler controller, with its metrics, replica calculation and limits."""
