# For `promtool test rules`: how many alerts fire in each scenario.
rule_files: [alerts]
tests:
  - name: one node dies, and then the other
    interval: 1m
    input_series:
      - { series: 'up{job="quorate", instance="a"}', values: 0x10 }
      - { series: 'up{job="quorate", instance="b"}', values: 1x4 0x5 }
    promql_expr_test:
      - expr: count(ALERTS{alertname="QuorateNodeDown", alertstate="firing"})
        eval_time: 3m
        exp_samples: [{ labels: '{}', value: 1 }]
      - expr: count(ALERTS{alertname="QuorateAllNodesDown", alertstate="firing"})
        eval_time: 3m
        exp_samples: []
      - expr: count(ALERTS{alertname="QuorateAllNodesDown", alertstate="firing"})
        eval_time: 8m
        exp_samples: [{ labels: '{}', value: 1 }]

  - name: the status warns, is down for a while, and warns again
    interval: 1m
    input_series:
      - { series: 'quorate_status_level{job="quorate", instance="a"}', values: 0 1 2 2 1 1 1 1 0 }
    promql_expr_test:
      - expr: count(ALERTS{alertname="QuorateDown", alertstate="firing"})
        eval_time: 3m
        exp_samples: [{ labels: '{}', value: 1 }]
      - expr: count by (alertname) (ALERTS{instance="a", alertstate="firing"})
        eval_time: 7m
        exp_samples: [{ labels: '{alertname="QuorateNeedsAttention"}', value: 1 }]
      - expr: ALERTS{instance="a"}
        eval_time: 8m
        exp_samples: []

  - name: a difference is found and repaired
    interval: 1m
    input_series:
      - { series: 'quorate_states_differ{job="quorate", instance="a"}', values: 0x4 1x120 }
    promql_expr_test:
      - expr: count(ALERTS{alertname="QuorateStatesDiffer", alertstate="firing"})
        eval_time: 10m
        exp_samples: [{ labels: '{}', value: 1 }]
      - expr: count(ALERTS{alertname="QuorateStatesDiffer", alertstate="firing"})
        eval_time: 2h
        exp_samples: []

  - name: a new pod rolls writes back before its first scrape
    interval: 1m
    input_series:
      - { series: 'quorate_rejected_writes_total{job="quorate", instance="a"}', values: _x5 3x120 }
      - { series: 'quorate_rejected_writes_total{job="quorate", instance="b"}', values: 0x125 }
    promql_expr_test:
      - expr: count(ALERTS{alertname="QuorateWritesRolledBack", alertstate="firing"})
        eval_time: 10m
        exp_samples: [{ labels: '{}', value: 1 }]
      - expr: count(ALERTS{alertname="QuorateWritesRolledBack", alertstate="firing"})
        eval_time: 2h
        exp_samples: []

  - name: two nodes report one failing job
    interval: 1m
    input_series:
      - { series: 'quorate_job_problem{job="quorate", instance="a", exported_job="j", problem="failing"}', values: 1x10 }
      - { series: 'quorate_job_problem{job="quorate", instance="b", exported_job="j", problem="failing"}', values: 1x10 }
    promql_expr_test:
      - expr: count(ALERTS{alertname="QuorateJobFailing", alertstate="firing"})
        eval_time: 10m
        exp_samples: [{ labels: '{}', value: 1 }]
      - expr: count(ALERTS{alertname="QuorateJobLate", alertstate="firing"})
        eval_time: 10m
        exp_samples: []

  - name: a job is overdue, and two nodes report a failing primary
    interval: 1m
    input_series:
      - { series: 'quorate_job_problem{job="quorate", instance="a", exported_job="j", problem="overdue"}', values: 1x10 }
      - { series: 'quorate_job_problem{job="quorate", instance="a", exported_job="j", problem="failing"}', values: 0x10 }
      - { series: 'quorate_failover_work_failing{job="quorate", instance="a"}', values: 1x10 }
      - { series: 'quorate_failover_work_failing{job="quorate", instance="b"}', values: 1x10 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname=~"QuorateJob.*|QuoratePrimary.*", alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="QuorateJobLate"}', value: 1 }
          - { labels: '{alertname="QuoratePrimaryFailing"}', value: 1 }

  - name: one node stalls once, and another one every minute
    interval: 1m
    input_series:
      - { series: 'quorate_stalled_seconds_total{job="quorate", instance="a"}', values: 0x9 30x30 }
      - { series: 'quorate_stalled_seconds_total{job="quorate", instance="b"}', values: 0+0.2x40 }
    promql_expr_test:
      - expr: count by (instance) (max_over_time(ALERTS{alertname="QuorateNodeStalling", alertstate="firing"}[40m]))
        eval_time: 40m
        exp_samples: [{ labels: '{instance="b"}', value: 1 }]

  - name: one cluster has daily backups and a restart, one misses a day, and one has never had a backup
    interval: 5m
    input_series:
      - { series: 'quorate_backup_completed_timestamp_seconds{job="daily", instance="a"}', values: 1x11 0x287 90000x287 176400x200 }
      - { series: 'quorate_backup_completed_timestamp_seconds{job="daily", instance="b"}', values: 0x780 }
      - { series: 'quorate_backup_completed_timestamp_seconds{job="stopped", instance="c"}', values: 1x780 }
      - { series: 'quorate_backup_completed_timestamp_seconds{job="never", instance="d"}', values: 0x780 }
    promql_expr_test:
      - expr: count by (job) (max_over_time(ALERTS{alertname="QuorateNoRecentBackup", alertstate="firing"}[60h]))
        eval_time: 60h
        exp_samples: [{ labels: '{job="stopped"}', value: 1 }, { labels: '{job="never"}', value: 1 }]

  - name: one of two nodes takes over automatically
    interval: 1m
    input_series:
      - { series: 'quorate_failover_automatic_total{job="quorate", instance="a"}', values: 0x9 1x40 }
      - { series: 'quorate_failover_automatic_total{job="quorate", instance="b"}', values: 0x50 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="QuorateAutomaticFailover", alertstate="firing"})
        eval_time: 12m
        exp_samples: [{ labels: '{instance="a"}', value: 1 }]
      - expr: count(ALERTS{alertname="QuorateAutomaticFailover", alertstate="firing"})
        eval_time: 40m
        exp_samples: []
