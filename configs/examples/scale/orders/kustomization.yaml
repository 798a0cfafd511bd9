# Scales the module order by the orders that are placed each second. The cluster needs a Prometheus with
# ../../monitoring/pod-monitor.yaml, and prometheus-adapter with adapter.yaml. See docs/reference/autoscaling.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: holon
resources:
  - ../../deploy/kubernetes/split
  - autoscaler.yaml
patches:
  # Otherwise each apply would undo what the autoscaler has done.
  - target: {kind: Deployment, name: holon-order}
    patch: |
      - {op: remove, path: /spec/replicas}
