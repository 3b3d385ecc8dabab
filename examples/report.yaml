# A report that three workers make together every hour: each gets a number, JOB_COMPLETION_INDEX,
# and takes its part of the work.
#
#   podling kubectl apply -f examples/report.yaml
#   podling kubectl create job now --from=cronjob/report
#   podling kubectl wait --for=condition=Complete job/now
#   podling kubectl logs -l batch.kubernetes.io/job-name=now
apiVersion: batch/v1
kind: CronJob
metadata:
  name: report
spec:
  schedule: "0 * * * *"
  timeZone: Europe/Berlin
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      completionMode: Indexed
      completions: 3
      parallelism: 3
      backoffLimitPerIndex: 2
      ttlSecondsAfterFinished: 3600
      template:
        spec:
          restartPolicy: Never
          containers:
          - name: worker
            image: busybox
            command: [sh, -c, 'echo "part $JOB_COMPLETION_INDEX is done"']
