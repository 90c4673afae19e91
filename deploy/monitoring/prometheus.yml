# Configures Prometheus for the nodes of docker/compose.yaml (profile `observability`). For other nodes, change the targets.
global:
  scrape_interval: 5s
  evaluation_interval: 5s

rule_files: [alerts.yml]

scrape_configs:
  - job_name: holdfast
    static_configs:
      - targets: ["n1:7102", "n2:7102", "n3:7102"]
