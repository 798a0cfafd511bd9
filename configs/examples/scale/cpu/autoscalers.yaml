# Utilization is a share of the pod's CPU request, not of its limit.
# Each replica of user and order uses database connections: check the server's limit before you raise maxReplicas.
# This example needs up to 2 modules x (8 + 1) pods x (4 + 1) connections = 90. PostgreSQL allows 100 by default.
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: holon-gateway
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: holon-gateway}
  minReplicas: 2
  maxReplicas: 8
  metrics:
    - type: Resource
      resource:
        name: cpu
        target: {type: Utilization, averageUtilization: 70}
  behavior:
    scaleDown:
      stabilizationWindowSeconds: 300
      policies: [{type: Pods, value: 1, periodSeconds: 60}]
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: holon-user
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: holon-user}
  minReplicas: 2
  maxReplicas: 8
  metrics:
    - type: Resource
      resource:
        name: cpu
        target: {type: Utilization, averageUtilization: 70}
  behavior:
    scaleDown:
      stabilizationWindowSeconds: 300
      policies: [{type: Pods, value: 1, periodSeconds: 60}]
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: holon-order
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: holon-order}
  minReplicas: 2
  maxReplicas: 8
  metrics:
    - type: Resource
      resource:
        name: cpu
        target: {type: Utilization, averageUtilization: 70}
  behavior:
    scaleDown:
      stabilizationWindowSeconds: 300
      policies: [{type: Pods, value: 1, periodSeconds: 60}]
