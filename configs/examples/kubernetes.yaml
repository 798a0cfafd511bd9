# One node with all modules. Only one node at a time can use the SQLite files, so an update stops the old pod before it starts the new one.
# It needs a PersistentVolumeClaim named holon. For replicas on PostgreSQL, see the folder deploy.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: holon
spec:
  replicas: 1
  strategy:
    type: Recreate
  selector:
    matchLabels: {app: holon}
  template:
    metadata:
      labels: {app: holon}
    spec:
      terminationGracePeriodSeconds: 75   # a stop takes up to 60 s
      automountServiceAccountToken: false
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: holon
          image: holon
          args: [run, --name, holon, --data-dir, /data, --http-addr, ":8080", --health-addr, ":8081"]
          ports: [{name: http, containerPort: 8080}]
          livenessProbe: {httpGet: {path: /livez, port: 8081}}
          readinessProbe: {httpGet: {path: /readyz, port: 8081}, periodSeconds: 2}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts: [{name: data, mountPath: /data}]
      volumes:
        - name: data
          persistentVolumeClaim: {claimName: holon}
