apiVersion: apps/v1
kind: Deployment
metadata:
  name: dacapo
spec:
  replicas: 3
  strategy:
    rollingUpdate: { maxUnavailable: 0, maxSurge: 1 }
  selector:
    matchLabels: { app: dacapo }
  template:
    metadata:
      labels: { app: dacapo }
    spec:
      serviceAccountName: dacapo
      # Kubernetes would set variables that begin with DACAPO_ for the Services.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: dacapo }
      containers:
        - name: bus
          image: dacapo
          workingDir: /
          args: [serve, --no-create, --listen, "0.0.0.0:7171", --auth, --insecure-plain-text]
          env:
            - name: POD_IP
              valueFrom: { fieldRef: { fieldPath: status.podIP } }
            - { name: DACAPO_ADVERTISE, value: "http://$(POD_IP):7171" }
            - name: DACAPO_STORE
              valueFrom: { secretKeyRef: { name: dacapo-store, key: url } }
            - { name: DACAPO_STORE_PASSWORD_FILE, value: /store/password }
          ports:
            - { name: http, containerPort: 7171 }
          # Ready means "leads or stands by". If it meant "leads", no rollout would end and no node could be drained.
          readinessProbe:
            httpGet: { path: "/readyz?role=any", port: http }
            periodSeconds: 2
          # A bus waits for its database before it answers.
          startupProbe:
            httpGet: { path: /healthz, port: http }
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: { path: /healthz, port: http }
            timeoutSeconds: 5
          resources:
            requests: { cpu: 500m, memory: 256Mi }
          securityContext: &restricted
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: store, mountPath: /store, readOnly: true }
        - name: label
          # Any image with sh, curl and kubectl will do.
          image: alpine/k8s:1.33.1
          command: [sh, /label/label-leader.sh, "http://127.0.0.1:7171"]
          env:
            - name: POD
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - { name: HOME, value: /cache }
          resources:
            requests: { cpu: 100m, memory: 64Mi }
          securityContext: *restricted
          volumeMounts:
            - { name: label, mountPath: /label, readOnly: true }
            - { name: cache, mountPath: /cache }
      volumes:
        - { name: store, secret: { secretName: dacapo-store } }
        - { name: label, configMap: { name: dacapo-label } }
        - { name: cache, emptyDir: {} }
---
# One bus at a time may be evicted, the leader too: it hands over when it ends.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: dacapo
spec:
  maxUnavailable: 1
  # Without the database no bus is ready, and that must not block a drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: { app: dacapo }
