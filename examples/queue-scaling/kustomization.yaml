# Workers that are scaled by the length of their queue. The queue's server is also a metrics adapter:
# an APIService makes it the cluster's external.metrics.k8s.io, which the autoscaler reads.
#
#   podling kubectl apply -k examples/queue-scaling
#   podling kubectl wait --for=condition=Available apiservice/v1beta1.external.metrics.k8s.io
#   podling kubectl create --raw '/api/v1/namespaces/queue/services/queue:tasks/proxy/add?count=200' -f /dev/null
#   podling kubectl get --raw /apis/external.metrics.k8s.io/v1beta1/namespaces/queue/queue_length
#   podling kubectl --namespace queue get hpa worker --watch     # up to 4 replicas, and back to 1
#   podling kubectl delete -k examples/queue-scaling --ignore-not-found
resources:
- queue.yaml
- workers.yaml
configMapGenerator:
- name: queue-server
  namespace: queue
  files: [queue_server.py]
