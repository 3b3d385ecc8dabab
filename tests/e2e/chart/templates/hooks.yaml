{{- range $hook := list "pre-install" "post-upgrade" "test" }}
---
apiVersion: v1
kind: Pod
metadata:
  name: {{ $.Release.Name }}-{{ $hook }}
  annotations:
    helm.sh/hook: {{ $hook }}
    helm.sh/hook-delete-policy: before-hook-creation
spec:
  restartPolicy: Never
  containers:
    - {name: main, image: python, command: [echo, {{ $hook }}]}
{{- end }}
