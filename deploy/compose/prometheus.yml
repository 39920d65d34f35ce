global:
  scrape_interval: 15s

rule_files:
  - objstore.rules.yml

scrape_configs:
  # The service `metrics` sums the other containers.
  - job_name: objstore
    static_configs:
      - targets: ["metrics:9091"]
