# A Prometheus that finds the replicas by DNS, as in the network of the compose files or on ECS. For Kubernetes, see pod-monitor.yaml.
# Keep the job's name: the alerts use it.

global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yaml

scrape_configs:
  - job_name: holon
    dns_sd_configs:
      - names: [holon-peers] # the name in --join; NAME-peers for your own program
        type: A
        port: 8081
        refresh_interval: 15s
