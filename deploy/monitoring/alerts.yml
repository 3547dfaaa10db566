# Alert rules for Prometheus. A job is one cluster. "critical" is worth waking somebody.
groups:
  - name: quorlite
    rules:
      - alert: QuorliteNoLeader
        expr: max by (job) (quorlite_raft_is_leader or 0 * up{job=~".*quorlite.*"}) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.job }} has no leader, so nothing can be written'
          description: Start a majority of the voters. quorlite doctor URL names those that are away.

      - alert: QuorliteNodeDown
        expr: up{job=~".*quorlite.*"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} does not answer Prometheus'
          description: Start it. If it runs, check the token and the certificate that Prometheus has.

      - alert: QuorliteVoterMissing
        expr: (quorlite_raft_voters - quorlite_raft_voters_reachable > 0) and quorlite_raft_is_leader == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The leader of {{ $labels.job }} misses {{ $value }} of its voters'
          description: Start them, or take those that are gone for good out with quorlite cluster remove N.

      - alert: QuorliteNodeNotReady
        expr: quorlite_ready == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} runs, but cannot serve'
          description: Its /readyz says what it waits for.

      - alert: QuorliteFrequentElections
        expr: max by (job) (changes(quorlite_raft_term[15m])) > 5
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.job }} keeps electing leaders'
          description: Look for a slow disk, a busy processor or lost packets. Between distant nodes raise electionMs.

      - alert: QuorliteReplicaLagging
        expr: quorlite_replica_lag_ms > 10000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} is more than 10 s behind'
          description: quorlite top shows whether its processor or its disk is the limit.

      - alert: QuorliteRequestsFailing
        expr: >-
          sum by (job) (rate(quorlite_requests_total{code=~"NO_QUORUM|NOT_READY|TIMEOUT|OVERLOADED|STORAGE_FAILED|CORRUPT"}[5m]))
          / sum by (job) (rate(quorlite_requests_total{operation!="refused"}[5m])) > 0.01
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.job }} fails {{ $value | humanizePercentage }} of its requests'
          description: Mistakes of clients are not counted. quorlite top shows the codes.

      - alert: QuorliteRequestsSlow
        expr: histogram_quantile(0.99, sum by (job, operation, le) (rate(quorlite_request_duration_seconds_bucket{operation!="admin"}[5m]))) > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'One {{ $labels.operation }} in a hundred takes {{ $value | humanizeDuration }} in {{ $labels.job }}'
          description: quorlite top shows slow queries with their plans.

      - alert: QuorliteSyncsSlow
        expr: histogram_quantile(0.99, rate(quorlite_sync_duration_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'One sync in a hundred takes {{ $value | humanizeDuration }} on {{ $labels.instance }}'
          description: Give it a faster disk. If it leads, run quorlite cluster transfer meanwhile.

      - alert: QuorliteDiskLow
        expr: quorlite_disk_free_bytes / quorlite_disk_size_bytes < 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The disk of {{ $labels.instance }} has {{ $value | humanizePercentage }} left'
          description: Make room, or enlarge it. A node stops when its disk is full.

      - alert: QuorliteDiskFillingUp
        expr: predict_linear(quorlite_disk_free_bytes[1h], 4 * 3600) < 0 and quorlite_disk_free_bytes / quorlite_disk_size_bytes < 0.4
        for: 15m
        labels: { severity: critical }
        annotations:
          summary: 'The disk of {{ $labels.instance }} will be full within four hours'
          description: Make room, or enlarge it. The disks of all nodes fill at the same pace.

      - alert: QuorliteDatabaseNearlyFull
        expr: max by (job) (quorlite_pages / quorlite_pages_limit) > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The database of {{ $labels.job }} has {{ $value | humanizePercentage }} of the size it may have'
          description: Raise the limit with quorlite settings maxPageCount=N.

      - alert: QuorliteBackupsFailing
        expr: quorlite_backup_ok == 0 and quorlite_raft_is_leader == 1
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: 'The backups of {{ $labels.job }} fail or lag'
          description: quorlite backup status says why.

      - alert: QuorliteDataDamaged
        expr: quorlite_damage_set_aside == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} found damaged data and replaced it from its peers'
          description: Check its disk. quorlite cluster status says where the damaged files are kept.

      - alert: QuorliteClockSkew
        expr: abs(quorlite_time_seconds - timestamp(quorlite_time_seconds)) > 2
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'The clock of {{ $labels.instance }} is {{ $value | humanizeDuration }} off'
          description: Run NTP there, and where Prometheus runs.

      - alert: QuorliteCertificateExpiring
        expr: quorlite_tls_certificate_expiry_seconds < 14 * 86400
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'The certificate of {{ $labels.instance }} ends in {{ $value | humanizeDuration }}'
          description: Replace the files of tls.cert and tls.key. The node reads them by itself.

      - alert: QuorliteMixedVersions
        expr: count by (job) (count by (job, version) (quorlite_build_info)) > 1
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: 'The nodes of {{ $labels.job }} run different releases'
          description: Finish the upgrade. quorlite doctor URL names the older ones.

      - alert: QuorliteReloadFailed
        expr: quorlite_config_reload_ok == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} refused its configuration, and would not start with it'
          description: quorlite config reload URL says what is wrong.

      - alert: QuorliteLogLinesDropped
        expr: increase(quorlite_log_lines_dropped_total[10m]) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} cannot write its log'
          description: Check the file or program that takes its standard error.
