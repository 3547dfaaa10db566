# Use one job per cluster, with "quorlite" in its name. Scrape the nodes directly, not through a proxy.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: quorlite
    # In this directory, run: quorlite token create prometheus --read --tables none > quorlite.token
    authorization: { credentials_file: quorlite.token }
    # Uncomment for TLS. `quorlite tls ca` prints the contents of ca.pem.
    # scheme: https
    # tls_config: { ca_file: ca.pem }
    static_configs:
      - targets: ['127.0.0.1:4001', '127.0.0.1:4002', '127.0.0.1:4003']
