# A Prometheus that scrapes the services in holon's registry, and holon's own nodes.
# It works beside a node with the default ports, once it has an API key for the registry:
#   holon apikey create --owner ada@example.com --name prometheus --scope route:list-targets > /etc/prometheus/holon.key
#   prometheus --config.file=configs/examples/prometheus.yaml

global:
  scrape_interval: 15s

scrape_configs:
  # External services: each instance is scraped while it is registered. If its metrics are not at http://ADDRESS/metrics, it sets
  # metrics_path and scheme in its metadata. Any gateway serves the list. With several gateways, name their load balancer,
  # because Prometheus keeps using the last list while it gets no response.
  - job_name: leases
    http_sd_configs:
      - url: http://127.0.0.1:8080/registry/prometheus
        refresh_interval: 15s
        authorization: {type: Bearer, credentials_file: /etc/prometheus/holon.key}
    relabel_configs:
      # One job for each service. The label instance is the ID, which stays the same when the address changes.
      - {source_labels: [__meta_holon_service], target_label: job}
      - {source_labels: [__meta_holon_instance], target_label: instance}
      - {source_labels: [__meta_holon_version], target_label: version}
      # To scrape only the instances with the tag "metrics":
      # - {source_labels: [__meta_holon_tags], regex: ".*,metrics,.*", action: keep}

  # holon's nodes, each at its admin port. That port is on loopback; a Prometheus on another machine uses health.addr.
  - job_name: holon
    static_configs:
      - targets: ["127.0.0.1:7948"]
