# Prometheus scrape configuration for drafty. The targets are the nodes' HTTP ports (http_port).
#
#     prometheus --config.file deploy/prometheus.yml
#
# If authentication is on, create a token that can read every metric and no data:
#
#     drafty token add prometheus --role monitor > drafty.token
#
# Then copy tokens.toml to every node and drafty.token to this host, and set credentials_file.
scrape_configs:
  - job_name: drafty
    scrape_interval: 15s
    # With TLS, use the CA certificate created by "drafty cert init".
    # scheme: https
    # tls_config: { ca_file: /etc/prometheus/ca.pem }
    # authorization: { credentials_file: /etc/prometheus/drafty.token }
    static_configs:
      - targets: ["127.0.0.1:9101", "127.0.0.1:9102", "127.0.0.1:9103"]

rule_files: ["alerts.yml"]
