# `monitor_operator.py` keeps the target files up to date; Prometheus reads them again when they change.
global:
  scrape_interval: 5s
scrape_configs:
- job_name: plain
  file_sd_configs:
  - files: [/targets/plain.json]
- job_name: with-token
  authorization: {credentials_file: /var/run/secrets/kubernetes.io/serviceaccount/token}
  tls_config: {ca_file: /var/run/secrets/kubernetes.io/serviceaccount/ca.crt}
  file_sd_configs:
  - files: [/targets/with-token.json]
