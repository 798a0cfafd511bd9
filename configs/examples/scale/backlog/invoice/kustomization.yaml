# The Deployment holon-invoice. It is a copy of order's Deployment with another module, and without replicas, which KEDA sets.
# Your own program does not need this folder, because holon new deploy writes a Deployment for each of its modules.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../../../deploy/kubernetes/split
labels:
  - pairs: {app.kubernetes.io/component: invoice}
    includeSelectors: true
patches:
  - target: {labelSelector: app.kubernetes.io/component!=order}
    patch: |
      {$patch: delete, apiVersion: v1, kind: Any, metadata: {name: any}}
  - target: {kind: Deployment}
    patch: |
      - {op: replace, path: /metadata/name, value: holon-invoice}
      - {op: remove, path: /spec/replicas}
      - {op: test, path: /spec/template/spec/containers/0/args/2, value: order}
      - {op: replace, path: /spec/template/spec/containers/0/args/2, value: invoice}
