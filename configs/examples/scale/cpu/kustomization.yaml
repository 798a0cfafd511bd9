# Scales each Deployment by its CPU use. The cluster needs metrics-server. See docs/reference/autoscaling.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: holon
resources:
  - ../../deploy/kubernetes/split
  - autoscalers.yaml
patches:
  # Otherwise each apply would undo what the autoscalers have done.
  - target: {kind: Deployment}
    patch: |
      - {op: remove, path: /spec/replicas}
