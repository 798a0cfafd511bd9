apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  name: holon-invoice
spec:
  # The subscriber's module does the work. The backlog is in the log of the module that publishes, whose pods report it.
  scaleTargetRef: {name: holon-invoice}
  minReplicaCount: 1
  maxReplicaCount: 8 # each takes database connections: count them before you raise it
  advanced:
    horizontalPodAutoscalerConfig:
      behavior:
        # The jobs of a pod that stops start from the top on another one. Make the window longer than a job.
        scaleDown:
          stabilizationWindowSeconds: 600
          policies: [{type: Pods, value: 1, periodSeconds: 60}]
  triggers:
    - type: prometheus
      metricType: AverageValue
      metadata:
        serverAddress: http://prometheus-operated.monitoring.svc:9090 # the Service that the Prometheus Operator makes
        # Each pod of an publishing module reports the whole backlog: max counts it once, and sum adds the modules.
        # Parked events are not in it.
        query: sum(max by (module) (holon_event_backlog{namespace="holon",subscriber="invoice.orders"}))
        # Events for each replica: five rounds of the subscriber's Concurrency of 4.
        threshold: "20"
        # An empty result means that no pod reports, not that nothing waits. It is an error then, and the replicas stay.
        ignoreNullValues: "false"
