# An operator that provisions and binds services through the Open Service Broker API, and a broker
# that offers key-value stores. Install kopf and openbrokerapi in the environment that Podling is in:
# pip install kopf openbrokerapi
#
#   podling kubectl apply -k examples/service-broker
#   podling kubectl apply -f examples/service-broker/shop.yaml
#   podling kubectl get serviceinstances,servicebindings
#   podling kubectl logs -f job/shop
#   podling kubectl delete -f examples/service-broker/shop.yaml    # unbinds and deprovisions
#
# To use another broker, change its URL and login below.
namespace: service-broker
resources:
- kinds.yaml
- operator.yaml
- broker.yaml
configMapGenerator:
- name: programs
  files: [broker.py, broker_operator.py]
secretGenerator:
- name: broker
  literals:
  - BROKER_URL=http://broker.service-broker:8080
  - BROKER_USERNAME=platform
  - BROKER_PASSWORD=change-me
