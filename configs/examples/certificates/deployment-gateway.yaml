apiVersion: apps/v1
kind: Deployment
metadata:
  name: holon-gateway
spec:
  template:
    spec:
      containers:
        - name: holon
          env:
            - {name: HOLON_CLUSTER_SECRET_FILE, $patch: delete}
            - {name: HOLON_BUNDLE, value: /secrets/certificate}
            - {name: HOLON_GOSSIP_KEY_FILE, value: /secrets/gossip-key/value}
          volumeMounts: # no subPath: Kubernetes does not update such mounts
            - {mountPath: /secrets/cluster-secret, $patch: delete}
            - {name: certificate, mountPath: /secrets/certificate, readOnly: true}
            - {name: gossip-key, mountPath: /secrets/gossip-key, readOnly: true}
      volumes:
        - {name: cluster-secret, $patch: delete}
        - {name: certificate, secret: {secretName: holon-gateway-certificate}}
        - {name: gossip-key, secret: {secretName: holon-gossip-key}}
