version: 1
namespace: drilled
check: "true"
url: http://web:8080/
expectStatus: 200
rate: 5/s
command: [kubectl scale --namespace=drilled deployment/web --replicas=2]
only: [command]
requestTimeout: 30s
