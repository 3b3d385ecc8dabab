# The sample API server of Kubernetes, with `podling store` as its etcd.
apiVersion: v1
kind: ServiceAccount
metadata: {name: wardle}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: wardle-delegator}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "system:auth-delegator"}
subjects: [{kind: ServiceAccount, name: wardle, namespace: default}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: wardle-authentication, namespace: kube-system}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: extension-apiserver-authentication-reader}
subjects: [{kind: ServiceAccount, name: wardle, namespace: default}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: wardle}
rules:
- apiGroups: [""]
  resources: [namespaces]
  verbs: [get, list, watch]
- apiGroups: [admissionregistration.k8s.io, flowcontrol.apiserver.k8s.io]
  resources: ["*"]
  verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: wardle}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: wardle}
subjects: [{kind: ServiceAccount, name: wardle, namespace: default}]
---
apiVersion: v1
kind: Pod
metadata:
  name: wardle
  labels: {app: wardle}
spec:
  serviceAccountName: wardle
  terminationGracePeriodSeconds: 0
  containers:
  - name: store
    image: store
    args:
    - --data-dir=/data/store
    - --listen-client-urls=http://$(POD_IP):2379
    - --advertise-client-urls=http://$(POD_IP):2379
    - --listen-peer-urls=http://$(POD_IP):2380
    env: &env [{name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}]
    volumeMounts: &mounts [{name: data, mountPath: /data}]
  - name: server
    image: sample-apiserver
    args:
    - --etcd-servers=http://$(POD_IP):2379
    - --bind-address=$(POD_IP)
    - --secure-port=8443
    - --cert-dir=/data/certificates
    env: *env
    volumeMounts: *mounts
    readinessProbe:
      httpGet: {scheme: HTTPS, port: 8443, path: /readyz}
      periodSeconds: 1
  volumes: [{name: data, emptyDir: {}}]
---
apiVersion: v1
kind: Service
metadata: {name: wardle}
spec:
  selector: {app: wardle}
  ports: [{port: 443, targetPort: 8443}]
---
apiVersion: apiregistration.k8s.io/v1
kind: APIService
metadata: {name: v1alpha1.wardle.example.com}
spec:
  group: wardle.example.com
  version: v1alpha1
  service: {name: wardle, namespace: default}
  insecureSkipTLSVerify: true
  groupPriorityMinimum: 1000
  versionPriority: 15
