apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  name: holon-invoice
spec:
  # Scale the subscriber's module, which does the work. The backlog is reported by the pods of the module that publishes.
  scaleTargetRef: {name: holon-invoice}
  minReplicaCount: 1
  maxReplicaCount: 8 # each replica uses database connections: check the server's limit before you raise this
  advanced:
    horizontalPodAutoscalerConfig:
      behavior:
        # When a pod stops, its jobs restart from the beginning on another pod. Make the window longer than a job.
        scaleDown:
          stabilizationWindowSeconds: 600
          policies: [{type: Pods, value: 1, periodSeconds: 60}]
  triggers:
    - type: prometheus
      metricType: AverageValue
      metadata:
        serverAddress: http://prometheus-operated.monitoring.svc:9090 # the Service that the Prometheus Operator makes
        # Each pod of a publishing module reports the whole backlog: max counts it once, and sum adds up the modules.
        # The backlog excludes parked events.
        query: sum(max by (module) (holon_event_backlog{namespace="holon",subscriber="invoice.orders"}))
        # Waiting events per replica: five times the subscriber's Concurrency of 4.
        threshold: "20"
        # An empty result means that no pod reports, not that the backlog is empty. KEDA then reports an error and keeps the replicas.
        ignoreNullValues: "false"
