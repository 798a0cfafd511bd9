apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: holon-order
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: holon-order}
  minReplicas: 2
  maxReplicas: 8 # each replica uses database connections: check the server's limit before you raise this
  metrics:
    - type: Pods
      pods:
        metric: {name: orders_per_second}
        # Set this to about half of the orders per second that one pod can place. Pods never reach a target above their capacity.
        target: {type: AverageValue, averageValue: "100"}
  behavior:
    scaleDown:
      stabilizationWindowSeconds: 300
      policies: [{type: Pods, value: 1, periodSeconds: 60}]
