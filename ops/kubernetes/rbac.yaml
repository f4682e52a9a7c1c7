# What label-leader.sh needs. A Role cannot be limited to some pods, so give the buses a namespace of their own.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: dacapo
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: dacapo-label
rules:
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: dacapo-label
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: dacapo-label }
subjects:
  - { kind: ServiceAccount, name: dacapo }
