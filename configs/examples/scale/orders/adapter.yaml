# The rule for prometheus-adapter, as its --config file. With the adapter's Helm chart, put the entry below rules.custom.
#
# The counter increases on the pod that commits an order. Refused requests, repeats with the same Idempotency-Key and retried
# transactions do not count. The counter starts at 0, so a new pod has a value too.
rules:
  - seriesQuery: 'holon_events_announced_total{topic="order.created",namespace!="",pod!=""}'
    resources:
      overrides:
        namespace: {resource: namespace}
        pod: {resource: pod}
    name: {matches: ^holon_events_announced_total$, as: orders_per_second}
    metricsQuery: 'sum by (<<.GroupBy>>) (rate(<<.Series>>{<<.LabelMatchers>>,topic="order.created"}[1m]))'
