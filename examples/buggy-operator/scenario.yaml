# podling explore -f scenario.yaml -- python buggy.py
version: 1
serviceAccount: default/site-operator
setup:
  - kubectl apply -f manifests.yaml
steps:
  - kubectl apply -f site.yaml
  - kubectl delete -f site.yaml
