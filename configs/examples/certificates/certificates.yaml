# The URI names the cluster (shop) and the group of nodes. The DNS names are the modules that the group may run.
# With the DNS name signs.holon, other nodes require a gateway's signature on each call made for a user.
# Add the DNS name operator.holon to let a group control other nodes.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: holon-gateway
spec:
  secretName: holon-gateway-certificate
  uris: ["spiffe://shop/group/gateway"]
  dnsNames: [gateway.module.holon, registry.module.holon, signs.holon]
  usages: [digital signature, server auth, client auth]
  duration: 2160h
  renewBefore: 1200h # a node warns when less than half of the lifetime is left
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Always}
  issuerRef: {name: holon, kind: Issuer}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: holon-order
spec:
  secretName: holon-order-certificate
  uris: ["spiffe://shop/group/order"]
  dnsNames: [order.module.holon, signs.holon]
  usages: [digital signature, server auth, client auth]
  duration: 2160h
  renewBefore: 1200h # a node warns when less than half of the lifetime is left
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Always}
  issuerRef: {name: holon, kind: Issuer}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: holon-user
spec:
  secretName: holon-user-certificate
  uris: ["spiffe://shop/group/user"]
  dnsNames: [user.module.holon, signs.holon]
  usages: [digital signature, server auth, client auth]
  duration: 2160h
  renewBefore: 1200h # a node warns when less than half of the lifetime is left
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Always}
  issuerRef: {name: holon, kind: Issuer}
