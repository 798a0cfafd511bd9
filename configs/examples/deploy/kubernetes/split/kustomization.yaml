# Each Deployment runs only the modules that its --modules flag names. ../../README.md explains how to create the secrets and start the program.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: holon
images:
  - name: holon
    newName: registry.example.com/holon
    newTag: 1.0.0
resources:
  - namespace.yaml
  - services.yaml
  - network-policy.yaml
  - deployment-gateway.yaml
  - deployment-order.yaml
  - deployment-user.yaml
