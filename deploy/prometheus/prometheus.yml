# For compose.yaml. Elsewhere: give Prometheus the nodes' metrics listeners (listen.metrics) as targets.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [alerts.yml]

scrape_configs:
  - job_name: martlet
    # Shows a node's node.name as its instance.
    honor_labels: true
    static_configs:
      - targets: ["martlet-1:7081", "martlet-2:7081", "martlet-3:7081"]
