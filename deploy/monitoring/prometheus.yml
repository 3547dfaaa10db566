# One job for each cluster, with "quorlite" in its name. Scrape the nodes themselves, not a proxy.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: quorlite
    # A token with the right to read, in a file beside this one.
    authorization: { credentials_file: quorlite.token }
    # With TLS; `quorlite tls ca` prints the file.
    # scheme: https
    # tls_config: { ca_file: ca.pem }
    static_configs:
      - targets: ['127.0.0.1:4001', '127.0.0.1:4002', '127.0.0.1:4003']
