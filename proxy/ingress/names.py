"""The names of the built-in Ingress controller's own objects."""

CLASS = "podling"
CONTROLLER = "podling.io/ingress"
DEFAULT_CLASS_ANNOTATION = "ingressclass.kubernetes.io/is-default-class"
ENTRANCE_NAMESPACE, ENTRANCE_NAME = "kube-system", "podling-ingress"
ENTRANCE = f"{ENTRANCE_NAMESPACE}/{ENTRANCE_NAME}"
HTTP, HTTPS = 80, 443
