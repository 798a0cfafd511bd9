apiVersion: apps/v1
kind: Deployment
metadata:
  name: holon
  labels:
    app.kubernetes.io/name: holon
    app.kubernetes.io/component: all
spec:
  replicas: 3
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  selector:
    matchLabels:
      app.kubernetes.io/name: holon
      app.kubernetes.io/component: all
  template:
    metadata:
      labels:
        app.kubernetes.io/name: holon
        app.kubernetes.io/component: all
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
          args: [run, --listen, auto, --join, holon-peers]
          env:
            - {name: HOLON_DATA_DIR, value: /data}
            - {name: HOLON_HEALTH_ADDR, value: ":8081"}
            - {name: HOLON_HTTP_ADDR, value: ":8080"}
            # A stopping pod keeps serving for this long, because it gets requests until every proxy has removed it.
            - {name: HOLON_LB_GRACE, value: 5s}
            # Behind an ingress, set this to the ingress's network. Otherwise all anonymous clients share its address and one rate limit.
            # - {name: HOLON_GATEWAY_TRUSTED_PROXIES, value: 10.244.0.0/16}
            # During an update, 8 replicas need 81 connections; PostgreSQL allows 100 by default.
            - {name: HOLON_DATABASE_CONNECTIONS, value: "8"}
            # Old pods end only when a new one is ready. So a migration that breaks them must stop their writes instead of waiting.
            - {name: HOLON_DATABASE_STOP_OLDER, value: "true"}
            - {name: HOLON_CLUSTER_SECRET_FILE, value: /secrets/cluster-secret/value}
            - {name: HOLON_DATABASE_FILE, value: /secrets/database/value}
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
            - {name: database, mountPath: /secrets/database, readOnly: true}
      volumes:
        - {name: data, emptyDir: {}} # only a gateway with acme.hosts needs a persistent volume
        - {name: cluster-secret, secret: {secretName: holon-cluster-secret}}
        - {name: database, secret: {secretName: holon-database}}
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: holon
              app.kubernetes.io/component: all
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: holon
              app.kubernetes.io/component: all
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: holon
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: holon
      app.kubernetes.io/component: all
