version: 1
namespace: shop
url: http://web:8080/health
check: ./ping
write: ./put {n}
read: ./list
command: [helm upgrade -n shop shop ./chart]
only: [rollout, command]
clientLabels: {role: client}
allowDisruption: true
lag: 0
recovery: 1m
requestTimeout: 2s
timeout: 5m
budget: 1h
