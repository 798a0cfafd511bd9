# The split deployment, with a certificate from cert-manager for each Deployment instead of one shared secret. A pod can then run only
# its own modules, and make calls only in their name. docs/reference/membership.md has the commands, and explains rotation.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: holon
resources:
  - ../deploy/kubernetes/split
  - authority.yaml
  - certificates.yaml
patches:
  - path: deployment-gateway.yaml
  - path: deployment-order.yaml
  - path: deployment-user.yaml
