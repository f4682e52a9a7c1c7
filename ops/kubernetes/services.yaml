# Any bus: for readers, and for clients that follow redirects.
apiVersion: v1
kind: Service
metadata:
  name: dacapo
spec:
  selector: { app: dacapo }
  ports:
    - { name: http, port: 7171, targetPort: http }
---
# The leader: for clients that follow no redirects. label-leader.sh moves the label.
apiVersion: v1
kind: Service
metadata:
  name: dacapo-leader
spec:
  selector: { app: dacapo, dacapo-role: leader }
  ports:
    - { name: http, port: 7171, targetPort: http }
