- kind: Service
  metadata: {name: plain}
  spec:
    selector: *web
    sessionAffinity: ClientIP
    sessionAffinityConfig: {clientIP: {timeoutSeconds: 60}}
    trafficDistribution: PreferClose
    ports:
      - {name: http, port: 80, targetPort: http, appProtocol: http}
      - {name: dns, port: 53, targetPort: 5353, protocol: UDP}
- kind: Service
  metadata: {name: balanced}
  spec:
    type: LoadBalancer
    selector: *web
    externalIPs: [192.0.2.1]
    externalTrafficPolicy: Local
    healthCheckNodePort: 30002
    loadBalancerClass: example.com/balancer
    loadBalancerSourceRanges: [192.0.2.0/24]
    ports: [{port: 80, nodePort: 30001}]
  status:
    conditions: *conditions
    loadBalancer: &balancer
      ingress: [{ip: 192.0.2.1, ports: [{port: 80, protocol: TCP}]}, {hostname: web.example.com}]
- {kind: Service, metadata: {name: headless}, spec: {clusterIP: None, selector: {app: db}}}
- {kind: Service, metadata: {name: alias}, spec: {type: ExternalName, externalName: db.example.com}}
- kind: Endpoints
  metadata: {name: rich}
  subsets:
    - addresses: [{ip: 192.0.2.1, hostname: one, nodeName: a, targetRef: {kind: Pod, name: one}}]
      notReadyAddresses: [{ip: 192.0.2.2}]
      ports: &ports [{name: http, port: 80, appProtocol: http}, {name: dns, port: 53, protocol: UDP}]
- kind: EndpointSlice
  metadata: {name: rich}
  addressType: IPv4
  ports: *ports
  endpoints:
    - addresses: [192.0.2.1]
      conditions: {ready: true}
      hostname: one
      nodeName: a
      zone: a
      hints: {forZones: [{name: a}], forNodes: [{name: a}]}
- kind: Ingress
  metadata: {name: rich}
  spec:
    ingressClassName: web
    defaultBackend: {resource: {apiGroup: example.com, kind: Bucket, name: files}}
    tls: [{hosts: ["*.example.com"], secretName: tls}]
    rules:
      - host: web.example.com
        http:
          paths:
            - {path: /api, pathType: Prefix, backend: {service: {name: api, port: {number: 80}}}}
            - {path: /, pathType: ImplementationSpecific, backend: {service: {name: web, port: {name: http}}}}
  status: {loadBalancer: *balancer}
- kind: IngressClass
  metadata: {name: rich}
  spec:
    controller: example.com/ingress
    parameters: {apiGroup: example.com, kind: Settings, name: web, scope: Namespace, namespace: web}
- kind: NetworkPolicy
  metadata: {name: rich}
  spec:
    podSelector: *selector
    policyTypes: [Ingress, Egress]
    ingress: [{from: [{podSelector: {}, namespaceSelector: *expressions}], ports: [{port: http}]}]
    egress:
      - to: [{ipBlock: {cidr: 192.0.2.0/24, except: [192.0.2.0/28]}}]
        ports: [{protocol: UDP, port: 50, endPort: 60}]
- {kind: Service, metadata: {name: manual}, spec: {clusterIP: None, ports: [{port: 80}]}}
- kind: Service
  metadata:
    name: exposed
    annotations: {service.kubernetes.io/topology-mode: Auto, service.kubernetes.io/topology-aware-hints: Auto}
  spec:
    type: NodePort
    ipFamilyPolicy: PreferDualStack
    ipFamilies: [IPv4]
    internalTrafficPolicy: Local
    ports: [{name: a, port: 53, nodePort: 30003}, {name: b, port: 53, protocol: UDP}]
- kind: Service
  metadata:
    name: direct
    annotations: {service.beta.kubernetes.io/load-balancer-source-ranges: 192.0.2.0/24}
  spec: {type: LoadBalancer, allocateLoadBalancerNodePorts: false, ports: [{port: 81}]}
- kind: EndpointSlice
  metadata: {name: six, labels: *web}
  addressType: IPv6
  endpoints: [{addresses: ["2001:db8::1"], targetRef: {kind: Pod, name: a}}]
- {kind: EndpointSlice, metadata: {name: named}, addressType: FQDN, endpoints: [{addresses: [a.example.com]}]}
- kind: Ingress
  metadata: {name: annotated, annotations: {kubernetes.io/ingress.class: web}}
  spec:
    rules:
      - host: "*.example.com"
        http: {paths: [{path: /a, pathType: Exact, backend: {resource: {kind: Bucket, name: a}}}]}
- kind: IPAddress
  metadata: {name: 192.0.2.9}
  spec: {parentRef: {group: example.com, resource: gateways, namespace: a, name: a}}
