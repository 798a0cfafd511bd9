# Alerts for any program that is built on holon. Page someone for severity critical; warning can wait for working hours.
# The alerts expect the job holon. The optional labels namespace and component distinguish clusters and Deployments.
# In the commands, replace "holon" with your program's name. In Kubernetes: kubectl -n NAMESPACE exec POD -- /holon describe
groups:
  - name: holon
    rules:
      - alert: HolonDown
        expr: max by (namespace, component) (up{job="holon"}) == 0 or absent(up{job="holon"})
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: No node{{ with $labels.component }} of {{ $labels.namespace }}/{{ . }}{{ end }} answers Prometheus.
          description: >-
            Look at the exit code and the last log lines of a node. If the nodes run, check that Prometheus reaches
            their health port: no other alert works until then.

      - alert: HolonNotReady
        # A load balancer then sends no requests, so HolonRequestsFail does not fire.
        expr: |
          sum by (namespace, component) (rate(holon_readiness_checks_total{ready="false"}[2m])) > 0
            and sum by (namespace, component) (rate(holon_readiness_checks_total{ready="true"}[2m])) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: No node{{ with $labels.component }} of {{ $labels.namespace }}/{{ . }}{{ end }} is ready.
          description: Type "holon health" on one of them for the reason. Check first that they reach the database.

      - alert: HolonRequestsFail
        expr: |
          sum by (namespace, method, route) (rate(holon_http_requests_total{code=~"5..",route!="/health"}[2m]))
            / sum by (namespace, method, route) (rate(holon_http_requests_total[2m])) > 0.05
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | humanizePercentage }} of {{ $labels.method }} {{ $labels.route }} fail with 5xx."
          description: >-
            Type "holon requests" on a gateway for the reason of each failure, and "holon describe --cluster" for a module
            that is away, a database that cannot be reached, a full disk or a full backlog.

      - alert: HolonOverloaded
        expr: sum by (namespace) (rate(holon_http_refused_total{limit="overload"}[2m])) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Gateways refuse {{ $value | humanize }} requests a second for lack of CPU.
          description: >-
            Add replicas or CPU to the nodes with the gateway, and check whether an autoscaler is at its maximum.
            If one client causes the load, give it a rate limit.

      - alert: HolonEventsStuck
        # With the default delivery.retry, an event that keeps failing is parked after about 13 minutes.
        # Raise the limit for a subscriber whose jobs take longer.
        expr: max by (namespace, module, subscriber) (holon_event_backlog_age_seconds) > 15 * 60
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: An event of {{ $labels.module }} has waited {{ $value | humanizeDuration }} for {{ $labels.subscriber }}.
          description: >-
            Type "holon events ls". If the subscriber's module runs nowhere, start it. If its jobs are all busy, add replicas.
            If a handler hangs, the log of the subscriber's node names it. For an outlet, the command shows why its broker takes nothing.
            If the publisher's log says "an event key is behind", use more keys, or modules.SharedCommits in the subscriber's module.

      - alert: HolonOutletOverflows
        expr: max by (namespace, module, subscriber) (holon_event_backlog > holon_outlet_max_backlog)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: More events of {{ $labels.module }} wait for {{ $labels.subscriber }} than its max_backlog.
          description: >-
            Type "holon events ls" for the reason. The events keep waiting, and the module refuses writes once its disk is low.
            Repair the broker, add disk space, or discard the events with "holon events drop".

      - alert: HolonInletFails
        expr: max by (namespace, inlet) (holon_inlet_failing) > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: Inlet {{ $labels.inlet }} cannot receive messages.
          description: Type "holon events ls" for the reason. The messages wait at the broker for as long as it keeps them.

      - alert: HolonDiskFills
        # The gauge is 0 for a module on PostgreSQL: watch that server's disk yourself.
        expr: predict_linear(holon_disk_free_bytes[1h], 4 * 3600) < 0 and holon_disk_free_bytes > 0 or holon_disk_low == 1
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: The disk of {{ $labels.module }} on {{ $labels.instance }} is full, or will be within four hours.
          description: Free space or enlarge the disk. Below data.min_free the module refuses writes, and it resumes by itself.

      - alert: HolonBackupLags
        # Only nodes with backup.to have the metric. Raise the 60 seconds if backup.every is longer, and "for" if a full copy takes longer.
        expr: holon_backup_lag_seconds > 60
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The continuous backup of {{ $labels.instance }} is more than a minute behind, or has no copy of a module.
          description: >-
            Type "holon describe" there for what would be lost and why. The node serves on, and catches up by itself
            when the target works again.

      - alert: HolonBackupFails
        # A full copy, a compaction or the deletion of old files fails. The lag can be normal meanwhile.
        expr: increase(holon_backup_errors_total[5m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The continuous backup of {{ $labels.instance }} keeps failing to write, read or delete in its target.
          description: Type "holon describe" there for the error. Check the target's free space and the rights of the access key.

      - alert: HolonMoveWaits
        # Only nodes that have taken part in a move have the metric. A move also waits for a backup, so raise "for" if that takes longer.
        expr: holon_move_waiting > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The move of {{ $labels.module }} cannot go on at {{ $labels.instance }}. It may be that no node serves the module.
          description: Type "holon describe" there for what the move waits for, and how to go on.

      - alert: HolonNodeDown
        expr: up{job="holon"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.instance }} does not answer Prometheus.
          description: Type "holon members" on another node to see whether its modules run elsewhere, and read the node's log.

      - alert: HolonNodeNotReady
        expr: rate(holon_readiness_checks_total{ready="false"}[2m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.instance }} keeps failing its readiness check.
          description: >-
            Type "holon health" on it for the reason. A new node with a wrong secret or database address holds up a rolling update.

      - alert: HolonNodesApart
        # A replica with all modules is ready even without peers. This rule assumes that all nodes of a namespace form one cluster.
        expr: min by (namespace) (sum by (namespace, instance) (holon_cluster_members)) < count by (namespace) (up{job="holon"} == 1)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A node sees only {{ $value }} of the nodes that Prometheus scrapes.
          description: >-
            Type "holon members" on each node, and read the log of one that is apart. Check its secret or certificate, --join,
            and that ports 7946 and 7947 are open among the nodes.

      - alert: HolonEventsParked
        expr: max by (namespace, module, subscriber) (holon_event_parked) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.subscriber }} has given up on {{ $value }} events of {{ $labels.module }}."
          description: >-
            "holon events ls --state parked" shows why. Fix the cause, then type
            "holon events retry --subscriber {{ $labels.subscriber }}".

      - alert: HolonFlowRunsParked
        expr: max by (namespace, module) (holon_flow_runs_parked) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} runs of the flows of {{ $labels.module }} wait for an operator."
          description: >-
            "holon flows ls --status parked" shows why. Fix the cause, then type
            "holon flows resume FLOW KEY", or cancel or drop the run.

      - alert: HolonFlowRunsUndone
        expr: sum by (namespace, module, flow) (increase(holon_flow_runs_undone_total{reason=~"step_failed|error"}[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: Runs of the flow {{ $labels.flow }} were undone after a failure.
          description: >-
            "holon flows ls --status undone" shows why. Fix the cause, then type
            "holon flows restart FLOW KEY" for each run that is still wanted.

      - alert: HolonVersionPulled
        expr: max by (namespace, kind, name, version) (holon_canary_pulled) > 0
        labels: {severity: warning}
        annotations:
          summary: Version {{ $labels.version }} of {{ $labels.kind }} {{ $labels.name }} failed more than another, and has lost its traffic.
          description: >-
            "holon canary ls" shows why. Roll the version back. Or fix the cause, then type
            "holon canary retry {{ $labels.name }} {{ $labels.version }}".

      - alert: HolonNearLimit
        # Busy jobs are normal. HolonEventsStuck fires when they fall behind.
        expr: avg_over_time(holon_capacity_used{resource!="jobs"}[5m]) / holon_capacity_limit > 0.8
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its {{ $labels.resource }} {{ $labels.name }}."
          description: Add replicas, or raise the limit. docs/reference/telemetry.md names the setting for each resource.

      - alert: HolonNodeCertificateExpires
        # holon renews a certificate after half of its lifetime, and cert-manager after two thirds.
        expr: |
          holon_node_certificate_end_timestamp_seconds - time()
            < (holon_node_certificate_end_timestamp_seconds - holon_node_certificate_start_timestamp_seconds) / 6
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The certificate of node {{ $labels.instance }} was not renewed. Other nodes refuse it once it expires.
          description: >-
            A node that joined with a token must reach a node that has the authority's key. A node with --bundle needs
            a new file, and loads it by itself.

      - alert: HolonGatewayCertificateExpires
        expr: min by (namespace, host) (holon_gateway_certificate_end_timestamp_seconds) - time() < 14 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: The public certificate of {{ $labels.host }} is missing, or expires within two weeks.
          description: Renew the file in gateway.tls.cert_file. With gateway.acme, the gateway's log says why the order fails.

      - alert: HolonJoinTokenEnds
        expr: max by (namespace) (holon_join_tokens_ending) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A token for new nodes is about to expire or be used up. After that, no new replica can join with it.
          description: >-
            Type "holon token ls" where the cluster was started. Create a new token, give it to the replicas, and revoke the old one.
