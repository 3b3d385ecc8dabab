# The cluster's API servers, which also serve the metrics of their scheduler, controllers and store.
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: kube-apiserver
spec:
  namespaceSelector: {matchNames: [default]}
  selector:
    matchLabels: {component: apiserver, provider: kubernetes}
  endpoints:
  - port: https
    scheme: https
    bearerTokenFile: /var/run/secrets/kubernetes.io/serviceaccount/token
