# A certificate authority for this cluster only. Anyone who may create a Certificate or read Secrets in this namespace can add a node.
# Do not use an issuer that also signs these names for other workloads.
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: holon-self-signed
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: holon-authority
spec:
  isCA: true
  commonName: holon cluster shop
  secretName: holon-authority # no pod mounts it
  duration: 87600h # ten years
  # Keep the key. With a new one, pods with a renewed certificate and pods with an old one would reject each other.
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Never}
  issuerRef: {name: holon-self-signed, kind: Issuer}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: holon
spec:
  ca: {secretName: holon-authority}
