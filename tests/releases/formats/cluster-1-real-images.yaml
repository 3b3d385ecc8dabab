version: 1
cluster_id: 7
network: 127.23.0.0/16
api_address: 127.23.0.1
api_port: 6443
dns_address: 127.23.0.10
timings: local
replicas:
- name: replica-1
  member_id: 11
  address: 127.23.255.1
  api_port: 6443
  peer_port: 2380
  grpc_port: 6444
nodes:
- name: node-1
  address: 127.23.254.1
  kubelet_port: 10250
  dns_port: 53
  autoscaled: false
machine: null
established: false
enforces_admission: false
enforces_network_policies: false
default_ingress_class: false
real_images: docker.io/library/postgres:17 example.com/loaded:1
in_memory: false
max_nodes: 0
max_pods: 110
hollow_nodes: 0
controllers: '*'
aggregation: true
api_faults: false
scheduler_config: ''
enable_admission_plugins: ''
disable_admission_plugins: ''
admission_control_config_file: ''
load_balancer_pool: ''
ingress_ports: ''
disable: ''
registry_mirror: ''
insecure_registry: ''
image_policy: ''
pod_encryption: none
shared_volumes: ''
static_tokens: ''
oidc:
  issuer_url: ''
  client_id: ''
  username_claim: sub
  username_prefix: ''
  groups_claim: ''
  groups_prefix: ''
  signing_algs:
  - RS256
  required_claims: {}
  authority: ''
anonymous_auth: true
allow_from: ''
audit_log: true
audit_policy_file: ''
audit_webhook_config_file: ''
etcd_servers: ''
stand_ins: fallback
sleep_ignores_sigterm: true
feature_gates: ImageVolume=true
lenient_pods: false
