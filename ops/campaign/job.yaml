# A campaign on 100 pods (Kubernetes 1.33 or later). When the job `campaign` has ended, well or not:
#
#     kubectl patch job campaign-merge --patch '{"spec":{"suspend":false}}'
#     kubectl logs --follow job/campaign-merge
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: campaign
spec:
  # Shared, so that the journal of a pod outlives its machine.
  accessModes: [ReadWriteMany]
  resources:
    requests: { storage: 5Gi }
---
apiVersion: batch/v1
kind: Job
metadata:
  name: campaign
spec:
  completionMode: Indexed
  completions: 100
  parallelism: 100
  # A partition that dies is run again. One that has a verdict is not, and the others go on.
  backoffLimitPerIndex: 2
  podFailurePolicy:
    rules:
      - action: FailIndex
        onExitCodes: { operator: In, values: [1, 2, 4] }
  template:
    spec:
      restartPolicy: Never
      securityContext: { runAsNonRoot: true, runAsUser: 65532, fsGroup: 65532 }
      containers:
        - name: sim
          image: registry.example/dacapo
          workingDir: /scratch
          command:
            - sh
            - -ec
            # Indexes count from 0, partitions from 1.
            - |
              exec dacapo sim bank --strict --seeds 100000 --jobs 1 --no-shrink --report /campaign/reports \
                --partition "$((JOB_COMPLETION_INDEX + 1))/100"
          resources:
            requests: { cpu: "1", memory: 512Mi }
          volumeMounts:
            - { name: campaign, mountPath: /campaign }
            - { name: scratch, mountPath: /scratch }
      volumes:
        - { name: campaign, persistentVolumeClaim: { claimName: campaign } }
        - { name: scratch, emptyDir: {} }
---
apiVersion: batch/v1
kind: Job
metadata:
  name: campaign-merge
spec:
  suspend: true
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      securityContext: { runAsNonRoot: true, runAsUser: 65532, fsGroup: 65532 }
      containers:
        - name: merge
          image: registry.example/dacapo
          workingDir: /campaign
          args: [bugs, merge, reports, --report, merged, --bugs, merged/bugs]
          volumeMounts:
            - { name: campaign, mountPath: /campaign }
      volumes:
        - { name: campaign, persistentVolumeClaim: { claimName: campaign } }
