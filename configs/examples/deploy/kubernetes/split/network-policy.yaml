apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: holon
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: holon
  policyTypes: [Ingress]
  ingress:
    # Allow gossip and calls between nodes, but only from this program's pods.
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: holon
      ports:
        - {port: 7946, protocol: TCP}
        - {port: 7946, protocol: UDP}
        - {port: 7947, protocol: TCP}
    # Allow a Prometheus in the namespace "monitoring" to scrape /metrics. The kubelet's probes need no rule.
    - from:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: monitoring
      ports:
        - {port: 8081, protocol: TCP}
    # Allow requests to the public API from anywhere.
    - ports:
        - {port: 8080, protocol: TCP}
