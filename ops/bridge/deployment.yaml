# Two instances of one bridge, beside the buses of ../kubernetes. Name your image, and make the secret first:
#   kubectl create secret generic dacapo-bridge-orders --from-file=token=out.token --from-file=kafka.conf
apiVersion: apps/v1
kind: Deployment
metadata:
  name: dacapo-bridge-orders
spec:
  replicas: 2
  selector:
    matchLabels: { app: dacapo-bridge-orders }
  template:
    metadata:
      labels: { app: dacapo-bridge-orders }
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext: { runAsNonRoot: true, runAsUser: 65532 }
      containers:
        - name: bridge
          image: dacapo
          args:
            - bridge
            - out
            - orders
            - --types=Placed,Paid
            - --bus-name=shop
            - --bus=http://dacapo-leader:7171,http://dacapo:7171
            - --token-file=/secrets/token
            - --kafka-config=/secrets/kafka.conf
            - --listen=0.0.0.0:7181
          ports:
            - { name: metrics, containerPort: 7181 }
          # There is no liveness probe, since a restart ends no outage.
          readinessProbe:
            httpGet: { path: /health_check, port: metrics }
          resources:
            requests: { cpu: 100m, memory: 128Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: secrets, mountPath: /secrets, readOnly: true }
      volumes:
        - name: secrets
          secret: { secretName: dacapo-bridge-orders }
