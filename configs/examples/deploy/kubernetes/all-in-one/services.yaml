# This Service exposes the public API. Point an Ingress or a Gateway at it.
apiVersion: v1
kind: Service
metadata:
  name: holon
  labels:
    app.kubernetes.io/name: holon
spec:
  selector:
    app.kubernetes.io/name: holon
    app.kubernetes.io/component: all
  ports:
    - {name: http, port: 8080, targetPort: http}
---
# The nodes find each other through this headless Service: --join resolves its name to the address of every pod.
apiVersion: v1
kind: Service
metadata:
  name: holon-peers
  labels:
    app.kubernetes.io/name: holon
spec:
  clusterIP: None
  publishNotReadyAddresses: true # a pod may have to join the others before it is ready
  selector:
    app.kubernetes.io/name: holon
  ports:
    - {name: gossip, port: 7946}
    - {name: health, port: 8081}
