# Prometheus monitors the cluster and a shop, configured by ServiceMonitors. It needs Debian's
# package `prometheus`, and kopf in the environment that Podling is in: pip install kopf
#
#   podling kubectl apply -f examples/monitoring/servicemonitors.yaml     # the kind first
#   podling kubectl apply -k examples/monitoring
#   podling kubectl -n monitoring port-forward service/prometheus 9090    # open http://localhost:9090
#   podling kubectl -n monitoring exec daemonset/log-collector -- sh -c 'tail /collected/*'
#
# `dashboard.json` is for Grafana: import it, with this Prometheus as its data source.
namespace: monitoring
resources:
- namespace.yaml
- prometheus-server.yaml
- cluster.yaml
- shop.yaml
- log-collector.yaml
configMapGenerator:
- name: prometheus
  files: [monitor_operator.py, prometheus.yml]
- name: log-collector
  files: [log_collector.py]
