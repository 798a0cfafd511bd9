# Makes the Prometheus Operator scrape the pods, even if they are not ready. Apply it in their namespace; see docs/monitoring.md.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: holon
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: holon # your program's name
  podMetricsEndpoints:
    - port: health
      interval: 15s
      # The operator adds the labels namespace and pod. Keep the job's name: the alerts use it.
      relabelings:
        - {targetLabel: job, replacement: holon}
        - {sourceLabels: [__meta_kubernetes_pod_name], targetLabel: instance}
        - {sourceLabels: [__meta_kubernetes_pod_label_app_kubernetes_io_component], targetLabel: component}
