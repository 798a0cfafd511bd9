# Scales a module with slow jobs by its backlog of events. The cluster needs KEDA, and a Prometheus with
# ../../monitoring/pod-monitor.yaml. See docs/reference/autoscaling.md.
#
# More replicas help only a subscriber that declares Concurrency or Timeout, and holon's own modules have none. So all pods run
# docs/examples/invoices, which adds the module invoice. To build its image, put that folder in place of ./cmd/holon in
# ../../deploy/Dockerfile.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: holon
images:
  - name: registry.example.com/holon
    newName: registry.example.com/holon-with-invoice
resources:
  - ../../deploy/kubernetes/split
  - invoice
  - scaled-object.yaml
