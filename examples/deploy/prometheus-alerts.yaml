# Alerting rules for Prometheus. docs/operations/monitoring.md has the scrape configuration that they expect.
groups:
  - name: quorate-availability
    rules:
      # These two cover every problem of the health summary. The other rules name the common ones.
      - alert: QuorateDown
        expr: quorate_status_level == 2
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} reports that the service or its writes are down"
          description: "`quoratectl status` says why, and what to do: docs/operations/monitoring.md#status"

      - alert: QuorateNeedsAttention
        expr: quorate_status_level >= 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has reported a problem for 5 minutes"
          description: "`quoratectl status` says which, and what to do: docs/operations/monitoring.md#status"

      - alert: QuorateNoLeader
        expr: quorate_has_leader == 0
        for: 10s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} can't reach a quorum"
          description: >-
            If all nodes report this, writes are down. Start the missing voters, or recover the cluster:
            docs/operations/recovery.md#a-quorum-is-lost

      - alert: QuorateNoPrimary
        expr: quorate_failover_primary_lost == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} knows of no primary"
          description: "`quoratectl status` says why, and what to do: docs/guides/failover.md"

      - alert: QuorateAutomaticFailover
        expr: increase(quorate_failover_automatic_total[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has taken over from a primary that failed or stopped"
          description: "`quoratectl failover` says why: docs/guides/failover.md"

      - alert: QuorateAllNodesDown
        expr: max(up{job="quorate"}) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: All nodes are down or can't be scraped
          description: "Start them with their data directories: docs/operations/recovery.md"

      - alert: QuorateNodeDown
        expr: up{job="quorate"} == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is down or can't be scraped"
          description: >-
            The cluster tolerates fewer failures. Check the exit code of the process:
            docs/operations/deploy.md#exit-codes

      - alert: QuorateNotScraped
        expr: absent(up{job="quorate"})
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Prometheus has no targets in the job quorate
          description: >-
            QuorateNodeDown can't fire. Check the service discovery, or put the name of your scrape job into
            these rules.

      - alert: QuorateLeaderFlapping
        expr: increase(quorate_leader_changes_total[10m]) > 3
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has seen more than 3 leader changes in 10 minutes"
          description: >-
            Look for stalls and slow syncs, or raise the election timeouts in a rolling restart:
            docs/guides/leadership.md#stalls

      - alert: QuorateNodeStalling
        expr: increase(quorate_stalled_seconds_total[5m]) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} keeps being paused or left without CPU time"
          description: "Check its CPU limit, swapping and the load of its host: docs/guides/leadership.md#stalls"

      - alert: QuorateLimitAlmostReached
        expr: quorate_limit_used / quorate_limit_max > 0.8
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of the limit {{ $labels.limit }}"
          description: >-
            Writes are refused at the limit. Follow the step in `quoratectl status`: docs/reference/limits.md#state

      - alert: QuorateCertificateExpiring
        expr: quorate_certificate_expiration_timestamp_seconds - time() < 7 * 86400
        labels: { severity: warning }
        annotations:
          summary: "The certificate {{ $labels.option }} of {{ $labels.instance }} has less than a week left"
          description: "Renew it: docs/operations/deploy.md#change-options-and-machines"

  - name: quorate-data
    rules:
      # It fires 38 h after the last backup. The range bridges a restart, in which a node forgets the time.
      - alert: QuorateNoRecentBackup
        expr: time() - max by (job) (max_over_time(quorate_backup_completed_timestamp_seconds[12h])) > 12 * 3600
        for: 26h
        labels: { severity: warning }
        annotations:
          summary: No node has completed a backup for more than a day
          description: "See `journalctl -u quorate-backup`, or schedule backups: docs/operations/recovery.md#make-a-backup"

      - alert: QuorateStatesDiffer
        expr: increase(quorate_states_differ[1h]) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} found different data on another node"
          description: "Compare them: docs/operations/recovery.md#two-nodes-have-different-states"

      - alert: QuorateProtocolViolation
        expr: increase(quorate_distrusted_total[1h]) > 0
        labels: { severity: critical }
        annotations:
          summary: "A peer of {{ $labels.instance }} violated the protocol"
          description: Read the node's log. A data directory may be damaged or old.

      - alert: QuorateSingleCopy
        expr: quorate_single_copy == 1
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} reports that the newest writes are on one disk"
          description: "Bring the other data node back: docs/operations/topologies.md#witness"

      - alert: QuorateRepairStuck
        expr: quorate_repairing == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is waiting for a copy of the data"
          description: "Start the other nodes: docs/operations/recovery.md#a-node-replaced-a-damaged-journal"

      - alert: QuorateWritesRolledBack
        # A node rolls writes back when it rejoins, which may be before its first scrape.
        expr: >-
          increase(quorate_rejected_writes_total[1h]) > 0
          or (quorate_rejected_writes_total > 0 unless quorate_rejected_writes_total offset 1h)
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} rolled back writes after a leader change"
          description: >-
            This matters only if clients write at the level `eventual`. Inspect the writes:
            docs/operations/recovery.md#writes-were-rolled-back

      - alert: QuorateReplicaLagging
        expr: quorate_replication_lag_seconds > 10
        for: 30s
        labels: { severity: warning }
        annotations:
          summary: "Replica {{ $labels.node }} is {{ $value | humanizeDuration }} behind the leader"
          description: "Check its disk and network: docs/operations/monitoring.md#lag"

  # Prometheus renames the label `job` of these metrics to `exported_job`, because each target has that label too.
  - name: quorate-jobs
    rules:
      - alert: QuorateJobFailing
        expr: max by (job, exported_job) (quorate_job_problem{problem=~"gave_up|failing"}) == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Job {{ $labels.exported_job }} keeps failing, or has given up"
          description: >-
            Read its error in `quoratectl jobs`. Then fix it, and `retry` it if it has given up:
            docs/guides/jobs.md#operating-jobs

      - alert: QuorateJobLate
        expr: max by (job, exported_job) (quorate_job_problem{problem="overdue"}) == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Job {{ $labels.exported_job }} is overdue"
          description: >-
            `quoratectl jobs` says whether no process offers it or a run hangs: docs/guides/jobs.md#operating-jobs

      - alert: QuorateJobStoreFailing
        expr: min by (job) (quorate_job_store_failing) == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: No instance can read the store of its jobs
          description: "`quoratectl jobs` shows the error: docs/guides/etcd-and-kubernetes.md#operating-jobs-without-a-node"

      - alert: QuoratePrimaryFailing
        expr: max by (job) (quorate_failover_work_failing) == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: The work of the primary keeps failing
          description: "Read its error in `quoratectl status`: docs/guides/failover.md"
