# Makes the node of each recorded cluster write its shim's rules.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: closed}
spec:
  podSelector: {matchLabels: {app: keeper}}
