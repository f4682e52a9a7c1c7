# Two instances of a service in Lua, beside the buses of ../kubernetes. Name your image, and make these first:
#   kubectl create configmap shop --from-file=shop.lua
#   kubectl create secret generic shop --from-file=token=shop.token
# A service in another language needs its own image and no arguments, since it takes its name from its host.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: shop
spec:
  replicas: 2
  selector:
    matchLabels: { app: shop }
  strategy:
    rollingUpdate: { maxUnavailable: 0 }
  template:
    metadata:
      labels: { app: shop }
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext: { runAsNonRoot: true, runAsUser: 65532 }
      # Traffic drains for 5 s. Then open requests are finished, and open attempts of calls have 20 s.
      terminationGracePeriodSeconds: 45
      containers:
        - name: service
          image: dacapo
          args:
            - service
            - /script/shop.lua
            - --instance=$(POD_NAME)
            - --state=memory
            - --bus=http://dacapo-leader:7171,http://dacapo:7171
            - --token-file=/secrets/token
            - --listen=0.0.0.0:8080
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
          ports:
            - { name: http, containerPort: 8080 }
          # There is no liveness probe, since a restart ends no outage.
          readinessProbe:
            httpGet: { path: /readyz, port: http }
          # Proxies go on sending requests until they have heard that the pod is ending.
          lifecycle:
            preStop:
              exec: { command: [sleep, "5"] }
          resources:
            requests: { cpu: 100m, memory: 128Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: script, mountPath: /script, readOnly: true }
            - { name: secrets, mountPath: /secrets, readOnly: true }
      volumes:
        - name: script
          configMap: { name: shop }
        - name: secrets
          secret: { secretName: shop }
---
apiVersion: v1
kind: Service
metadata:
  name: shop
spec:
  selector: { app: shop }
  ports:
    - { name: http, port: 80, targetPort: http }
