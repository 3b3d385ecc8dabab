# A queue that a CronJob fills, and workers that empty it. The queue is a directory with a file for each
# task, on a volume that all nodes see. A worker ends when there is nothing left to take; the Job says
# how many work at once, leaves `completions` out, and is complete when they have ended.
#
#   podling kubectl apply -f examples/queue.yaml
#   podling kubectl create job fill --from=cronjob/fill        # rather than wait for the hour
#   podling kubectl wait --for=condition=Complete job/fill
#   podling kubectl create job work --from=cronjob/work
#   podling kubectl logs -l job-name=work --prefix --follow
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: queue
spec:
  storageClassName: podling-shared
  accessModes: [ReadWriteMany]
  resources:
    requests: {storage: 1Gi}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: fill
spec:
  schedule: "0 * * * *"
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: OnFailure
          containers:
          - name: fill
            image: busybox
            command: [sh, -c, 'for number in $(seq 12); do echo "$number" > "/queue/task-$number"; done']
            volumeMounts:
            - {name: queue, mountPath: /queue}
          volumes:
          - name: queue
            persistentVolumeClaim: {claimName: queue}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: work
spec:
  schedule: "5 * * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      parallelism: 3
      template:
        spec:
          restartPolicy: Never
          containers:
          - name: worker
            image: busybox
            command: [sh, -c]
            args: # a lock ends with who holds it: the task of a worker that is killed stays in the queue
            - |
              cd /queue
              for task in *; do
                {
                  flock --nonblock 9 && [ -e "$task" ] || continue # another worker has it
                  sleep 0.5
                  echo "$task is done"
                  rm "$task"
                } 2> /dev/null 9< "$task" || continue # another worker has finished it
              done
            volumeMounts:
            - {name: queue, mountPath: /queue}
          volumes:
          - name: queue
            persistentVolumeClaim: {claimName: queue}
