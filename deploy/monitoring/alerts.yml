# Alert rules for Prometheus. Each job is one cluster. Alerts with severity "critical" should page the on-call engineer.
groups:
  - name: quorlite
    rules:
      - alert: QuorliteNoLeader
        expr: max by (job) (quorlite_raft_is_leader or 0 * up{job=~".*quorlite.*"}) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.job }} has no leader and cannot accept writes'
          description: Start a majority of the voters. Run quorlite doctor URL to list the unreachable nodes.

      - alert: QuorliteNodeDown
        expr: up{job=~".*quorlite.*"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: 'Prometheus cannot scrape {{ $labels.instance }}'
          description: Start the node. If it is running, check the token and CA certificate in the Prometheus configuration.

      - alert: QuorliteVoterMissing
        expr: (quorlite_raft_voters - quorlite_raft_voters_reachable > 0) and quorlite_raft_is_leader == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The leader of {{ $labels.job }} cannot reach {{ $value }} of its voters'
          description: Start the missing nodes, or remove permanently lost ones with quorlite cluster remove N.

      - alert: QuorliteNodeNotReady
        expr: quorlite_ready == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} is running but not ready'
          description: GET /readyz on the node returns the reason.

      - alert: QuorliteFrequentElections
        expr: max by (job) (changes(quorlite_raft_term[15m])) > 5
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.job }} has frequent leader elections'
          description: Check for a slow disk, high CPU usage or packet loss. If the nodes are far apart, raise electionMs.

      - alert: QuorliteReplicaLagging
        expr: quorlite_replica_lag_ms > 10000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has a replication lag of more than 10 s'
          description: Run quorlite top to see whether the CPU or the disk is the bottleneck.

      - alert: QuorliteRequestsFailing
        expr: >-
          sum by (job) (rate(quorlite_requests_total{code=~"NO_QUORUM|NOT_READY|TIMEOUT|OVERLOADED|STORAGE_FAILED|CORRUPT"}[5m]))
          / sum by (job) (rate(quorlite_requests_total{operation!="refused"}[5m])) > 0.01
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: '{{ $value | humanizePercentage }} of the requests to {{ $labels.job }} are failing'
          description: Client errors are not counted. Run quorlite top to see the error codes.

      - alert: QuorliteRequestsSlow
        expr: histogram_quantile(0.99, sum by (job, operation, le) (rate(quorlite_request_duration_seconds_bucket{operation!="admin"}[5m]))) > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'The p99 latency of {{ $labels.operation }} in {{ $labels.job }} is {{ $value | humanizeDuration }}'
          description: Run quorlite top to see the costliest statements and their plans.

      - alert: QuorliteWritersQueued
        expr: avg_over_time(sum by (job) (quorlite_write_lock_waiters)[5m:]) > 10
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'On average, {{ $value | humanize }} writers of {{ $labels.job }} wait for the write lock'
          description: Run quorlite statements to see the current holder, and quorlite top for the transactions that hold it longest.

      - alert: QuorliteEventLoopBlocked
        expr: rate(quorlite_event_loop_delay_seconds_sum[5m]) > 0.25
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The event loop of {{ $labels.instance }} is blocked for {{ $value | humanizePercentage }} of the time'
          description: Move synchronous work of the application to a worker thread, or give the process more CPU.

      - alert: QuorliteSyncsSlow
        expr: histogram_quantile(0.99, rate(quorlite_sync_duration_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'The p99 log sync latency on {{ $labels.instance }} is {{ $value | humanizeDuration }}'
          description: Move the node to a faster disk. If it is the leader, run quorlite cluster transfer in the meantime.

      - alert: QuorliteDiskLow
        expr: quorlite_disk_free_bytes / quorlite_disk_size_bytes < 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The disk of {{ $labels.instance }} has {{ $value | humanizePercentage }} free space'
          description: Free disk space or enlarge the disk. Writes are rejected below limits.minFreeBytes.

      - alert: QuorliteDiskFull
        expr: quorlite_disk_full == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'The disk of {{ $labels.instance }} is full'
          description: Enlarge the disk, or delete data and run quorlite compact. The node recovers without a restart.

      - alert: QuorliteDiskFillingUp
        expr: predict_linear(quorlite_disk_free_bytes[1h], 4 * 3600) < 0 and quorlite_disk_free_bytes / quorlite_disk_size_bytes < 0.4
        for: 15m
        labels: { severity: critical }
        annotations:
          summary: 'The disk of {{ $labels.instance }} will be full within four hours'
          description: Free disk space or enlarge the disk. The disks of all nodes fill at the same rate.

      - alert: QuorliteDatabaseNearlyFull
        expr: max by (job) (quorlite_pages / quorlite_pages_limit) > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The database of {{ $labels.job }} is at {{ $value | humanizePercentage }} of its size limit'
          description: Raise the limit with quorlite settings maxPageCount=N.

      - alert: QuorliteBackupsFailing
        expr: quorlite_backup_ok == 0 and quorlite_raft_is_leader == 1
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: 'The backups of {{ $labels.job }} are failing or lagging'
          description: Run quorlite backup status to see the cause.

      - alert: QuorliteBackupGap
        expr: quorlite_backup_gaps > 0 and quorlite_raft_is_leader == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: 'The backups of {{ $labels.job }} have a gap or are damaged'
          description: Run quorlite backup status to see what cannot be restored.

      - alert: QuorliteDataDamaged
        expr: quorlite_damage_set_aside == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} detected corrupt data and replaced it from its peers'
          description: Check the disk of the node. quorlite cluster status shows where the damaged files are kept.

      - alert: QuorliteClockSkew
        expr: abs(quorlite_time_seconds - timestamp(quorlite_time_seconds)) > 2
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'The clock of {{ $labels.instance }} is off by {{ $value | humanizeDuration }}'
          description: Run NTP on the node and on the Prometheus server.

      - alert: QuorliteClocksDisagree
        expr: quorlite_clock_skew_ms > 5000 or quorlite_log_date_ahead_ms > 5000
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: 'The clock of {{ $labels.instance }} disagrees with another voter or with the log'
          description: quorlite doctor names the wrong clock. Writes get a wrong date if most voters have one.

      - alert: QuorliteCertificateExpiring
        expr: quorlite_tls_certificate_expiry_seconds < 14 * 86400
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'The certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}'
          description: Replace the files of tls.cert and tls.key. The node reloads them automatically.

      - alert: QuorliteMixedVersions
        expr: count by (job) (count by (job, version) (quorlite_build_info)) > 1
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: 'The nodes of {{ $labels.job }} run different releases'
          description: Finish the upgrade. Run quorlite doctor URL to list the nodes on the older release.

      - alert: QuorliteReloadFailed
        expr: quorlite_config_reload_ok == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} rejected its new configuration and would fail to restart'
          description: Run quorlite config reload URL to see the error.

      - alert: QuorliteLogLinesDropped
        expr: increase(quorlite_log_lines_dropped_total[10m]) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} is dropping log lines'
          description: Check the file or program that receives the standard error of the node.
