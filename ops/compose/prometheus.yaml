rule_files: [alerts.yaml]
scrape_configs:
  - job_name: dacapo
    scrape_interval: 2s
    authorization:
      credentials_file: /tokens/metrics.token
    static_configs:
      - targets: ["bus-1:7171", "bus-2:7171", "bus-3:7171"]
