# An indexed job, for Kubernetes 1.29 or later. When it has finished, run this where the volume is mounted:
#   paxosctl report merge parts --report html=night.html
apiVersion: batch/v1
kind: Job
metadata: {name: paxosctl}
spec:
  completionMode: Indexed
  completions: 4
  parallelism: 4
  # A part that finds a violation is not retried, and does not stop the others.
  backoffLimitPerIndex: 0
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: part
          image: YOUR_IMAGE_WITH_PAXOSCTL
          workingDir: /series
          command: [sh, -c]
          args:
            - paxosctl run --sim random --runs 1000 --seed 1 --shard auto/4 --out parts
          volumeMounts: [{name: series, mountPath: /series}]
      volumes:
        # Needs the access mode ReadWriteMany.
        - {name: series, persistentVolumeClaim: {claimName: series}}
