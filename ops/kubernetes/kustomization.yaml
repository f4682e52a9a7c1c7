# Three buses on a PostgreSQL that you have. See ../README.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [deployment.yaml, services.yaml, rbac.yaml]
images:
  - { name: dacapo, newName: registry.example/dacapo, newTag: latest }
configMapGenerator:
  - name: dacapo-label
    files: [label-leader.sh]
