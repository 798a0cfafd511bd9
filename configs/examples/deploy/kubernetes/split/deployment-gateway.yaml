apiVersion: apps/v1
kind: Deployment
metadata:
  name: holon-gateway
  labels:
    app.kubernetes.io/name: holon
    app.kubernetes.io/component: gateway
spec:
  replicas: 2
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  selector:
    matchLabels:
      app.kubernetes.io/name: holon
      app.kubernetes.io/component: gateway
  template:
    metadata:
      labels:
        app.kubernetes.io/name: holon
        app.kubernetes.io/component: gateway
    spec:
      terminationGracePeriodSeconds: 75 # a stop takes up to 60 s after HOLON_LB_GRACE
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: holon
          image: holon
          args: [run, --modules, "gateway,registry", --listen, auto, --join, holon-peers]
          env:
            - {name: HOLON_DATA_DIR, value: /data}
            - {name: HOLON_HEALTH_ADDR, value: ":8081"}
            - {name: HOLON_HTTP_ADDR, value: ":8080"}
            # A stopping pod keeps serving for this long, because it gets requests until every proxy has removed it.
            - {name: HOLON_LB_GRACE, value: 5s}
            # Behind an ingress, set this to the ingress's network. Otherwise all anonymous clients share its address and one rate limit.
            # - {name: HOLON_GATEWAY_TRUSTED_PROXIES, value: 10.244.0.0/16}
            - {name: HOLON_CLUSTER_SECRET_FILE, value: /secrets/cluster-secret/value}
          ports:
            - {name: http, containerPort: 8080}
            - {name: health, containerPort: 8081}
          # /livez also succeeds during a long schema migration.
          startupProbe:
            httpGet: {path: /livez, port: health}
            periodSeconds: 1
            failureThreshold: 120
          livenessProbe:
            httpGet: {path: /livez, port: health}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 3
          readinessProbe:
            httpGet: {path: /readyz, port: health}
            periodSeconds: 2
            timeoutSeconds: 3
            failureThreshold: 2
          # The CPU limit also limits how much work runs in parallel, and therefore the memory use.
          resources:
            requests: {cpu: 250m, memory: 256Mi}
            limits: {cpu: "2", memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: cluster-secret, mountPath: /secrets/cluster-secret, readOnly: true}
      volumes:
        - {name: data, emptyDir: {}} # only a gateway with acme.hosts needs a persistent volume
        - {name: cluster-secret, secret: {secretName: holon-cluster-secret}}
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: holon
              app.kubernetes.io/component: gateway
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: holon
              app.kubernetes.io/component: gateway
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: holon-gateway
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: holon
      app.kubernetes.io/component: gateway
