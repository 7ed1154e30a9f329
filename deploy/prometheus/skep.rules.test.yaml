# promtool test rules deploy/prometheus/skep.rules.test.yaml
#
# Each test has the metrics of one fault, and expects the alerts that fire and no others.

rule_files: [skep.rules.yaml]
evaluation_interval: 1m

tests:
  - name: no node is read
    interval: 1m
    alert_rule_test:
      - eval_time: 5m
        alertname: SkepAbsent
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: Prometheus reads no skep node
              description: All nodes are down, or the scrape configuration does not find them.
              runbook_url: node/docs/operate/failures.md#no-majority

  - name: the text of an alert has its values
    interval: 1m
    input_series:
      - {series: 'skep_api_requests_total{job="skep", status="200", route="/v1/scan"}', values: '0+90x30'}
      - {series: 'skep_api_requests_total{job="skep", status="503", route="/v1/scan"}', values: '0+10x30'}
    alert_rule_test:
      - eval_time: 15m
        alertname: SkepErrors
        exp_alerts:
          - exp_labels: {severity: critical, job: skep}
            exp_annotations:
              summary: 10% of the responses of skep are 5xx
              description: The `code` of the responses and the log of the nodes say why.
              runbook_url: node/docs/operate/failures.md

  - name: a node is down
    interval: 1m
    input_series:
      - {series: 'skep_build_info{job="skep", instance="a"}', values: '1x100'}
      - {series: 'skep_nodes{job="skep", instance="a", state="up"}', values: '2x30'}
      - {series: 'skep_nodes{job="skep", instance="a", state="down"}', values: '1x30'}
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="SkepNodeDown"}', value: 1}

  - name: a group has no leader for longer than an election
    interval: 1m
    input_series:
      - {series: 'skep_build_info{job="skep", instance="a"}', values: '1x100'}
      - {series: 'skep_groups_without_leader{job="skep", instance="a"}', values: '0 1x30'}
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="SkepGroupWithoutLeader"}', value: 1}

  - name: a group has no leader on any node that is read
    interval: 1m
    input_series:
      - {series: 'skep_build_info{job="skep", instance="a"}', values: '1x100'}
      - {series: 'up{job="skep", instance="a"}', values: '1x30'}
      - {series: 'skep_raft_leader{job="skep", instance="a", group="0"}', values: '1x30'}
      - {series: 'skep_raft_groups{job="skep", instance="a"}', values: '17x30'}
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="SkepLeadersWrong"}', value: 1}

  - name: leaders on a node that is not read are not missed
    interval: 1m
    input_series:
      - {series: 'skep_build_info{job="skep", instance="a"}', values: '1x100'}
      - {series: 'up{job="skep", instance="a"}', values: '1x30'}
      - {series: 'up{job="skep", instance="b"}', values: '0x30'}
      - {series: 'skep_raft_leader{job="skep", instance="a", group="0"}', values: '1x30'}
      - {series: 'skep_raft_groups{job="skep", instance="a"}', values: '17x30'}
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: []

  - name: responses are 5xx
    interval: 1m
    input_series:
      - {series: 'skep_build_info{job="skep", instance="a"}', values: '1x100'}
      - {series: 'skep_api_requests_total{job="skep", instance="a", status="200", route="/v1/scan"}', values: '0+98x30'}
      - {series: 'skep_api_requests_total{job="skep", instance="a", status="503", route="/v1/scan"}', values: '0+2x30'}
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="SkepErrors"}', value: 1}

  - name: a node that is not ready is no error
    interval: 1m
    input_series:
      - {series: 'skep_build_info{job="skep", instance="a"}', values: '1x100'}
      - {series: 'skep_api_requests_total{job="skep", instance="a", status="200", route="/v1/scan"}', values: '0+98x30'}
      - {series: 'skep_api_requests_total{job="skep", instance="a", status="503", route="/readyz"}', values: '0+60x30'}
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: []

  - name: connections are refused
    interval: 1m
    input_series:
      - {series: 'skep_build_info{job="skep", instance="a"}', values: '1x100'}
      - {series: 'skep_http_connections_refused_total{job="skep", instance="a"}', values: '0+5x30'}
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="SkepConnectionsRefused"}', value: 1}

  - name: a group has too few voters
    interval: 1m
    input_series:
      - {series: 'skep_build_info{job="skep", instance="a"}', values: '1x100'}
      - {series: 'skep_raft_groups_under_replicated{job="skep", instance="a"}', values: '3x40'}
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="SkepUnderReplicated"}', value: 1}

  - name: a follower is behind
    interval: 1m
    input_series:
      - {series: 'skep_build_info{job="skep", instance="a"}', values: '1x100'}
      - {series: 'skep_raft_lag_entries{job="skep", instance="a", group="4"}', values: '5000x30'}
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="SkepFollowerBehind"}', value: 1}

  - name: the standby of one region is behind
    interval: 1m
    input_series:
      - {series: 'skep_build_info{job="skep", instance="a"}', values: '1x100'}
      - {series: 'skep_standby_lag_seconds{job="skep", instance="a", region="eu"}', values: '0+60x30'}
      - {series: 'skep_standby_lag_seconds{job="skep", instance="a", region="us"}', values: '0.3x30'}
    promql_expr_test:
      - expr: group by (alertname, region) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="SkepStandbyBehind", region="eu"}', value: 1}

  - name: a replica does not apply entries
    interval: 1m
    input_series:
      - {series: 'skep_build_info{job="skep", instance="a"}', values: '1x100'}
      - {series: 'skep_raft_applied_index{job="skep", instance="a", group="4"}', values: '5000+500x30'}
      - {series: 'skep_raft_applied_index{job="skep", instance="b", group="4"}', values: '5000x30'}
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="SkepReplicaStopped"}', value: 1}

  - name: replicas are read at different moments
    interval: 1m
    input_series:
      - {series: 'skep_build_info{job="skep", instance="a"}', values: '1x100'}
      - {series: 'skep_raft_applied_index{job="skep", instance="a", group="4"}', values: '50000+30000x30'}
      - {series: 'skep_raft_applied_index{job="skep", instance="b", group="4"}', values: '20000+30000x30'}
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: []

  - name: all changes of a kind fail
    interval: 1m
    input_series:
      - {series: 'skep_build_info{job="skep", instance="a"}', values: '1x100'}
      - {series: 'skep_raft_membership_changes_total{job="skep", instance="a", kind="add", stage="started"}', values: '0+1x60'}
      - {series: 'skep_raft_membership_changes_total{job="skep", instance="a", kind="add", stage="failed"}', values: '0+1x60'}
      - {series: 'skep_raft_membership_changes_total{job="skep", instance="a", kind="transfer", stage="started"}', values: '0+1x60'}
      - {series: 'skep_raft_membership_changes_total{job="skep", instance="a", kind="transfer", stage="failed"}', values: '0x60'}
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 45m
        exp_samples:
          - {labels: '{alertname="SkepMembershipChangesFail"}', value: 1}

  - name: writes take a second
    interval: 1m
    input_series:
      - {series: 'skep_build_info{job="skep", instance="a"}', values: '1x100'}
      - {series: 'skep_proposal_duration_seconds_bucket{job="skep", instance="a", le="0.5"}', values: '0x30'}
      - {series: 'skep_proposal_duration_seconds_bucket{job="skep", instance="a", le="1"}', values: '0+60x30'}
      - {series: 'skep_proposal_duration_seconds_bucket{job="skep", instance="a", le="+Inf"}', values: '0+60x30'}
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="SkepProposalsSlow"}', value: 1}

  - name: a clock is wrong
    interval: 1m
    input_series:
      - {series: 'skep_build_info{job="skep", instance="a"}', values: '1x100'}
      - {series: 'skep_clock_skew_seconds{job="skep", instance="a"}', values: '3x30'}
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="SkepClockSkew"}', value: 1}

  - name: a disk is full
    interval: 1m
    input_series:
      - {series: 'skep_build_info{job="skep", instance="a"}', values: '1x100'}
      - {series: 'skep_errors_total{job="skep", instance="a", code="507"}', values: '0x5 3x25'}
      - {series: 'skep_api_requests_total{job="skep", instance="a", status="507", route="/v1/jobs"}', values: '0+1x30'}
      - {series: 'skep_api_requests_total{job="skep", instance="a", status="202", route="/v1/jobs"}', values: '0+999x30'}
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="SkepDiskFull"}', value: 1}

  - name: a disk is below its reserve
    interval: 1m
    input_series:
      - {series: 'skep_build_info{job="skep", instance="a"}', values: '1x100'}
      - {series: 'skep_storage_full{job="skep", instance="a"}', values: '1x30'}
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1m
        exp_samples:
          - {labels: '{alertname="SkepDiskReserve"}', value: 1}

  - name: a text is lost
    interval: 1m
    input_series:
      - {series: 'skep_build_info{job="skep", instance="a"}', values: '1x100'}
      - {series: 'skep_storage_lost_content{job="skep", instance="a"}', values: '1x30'}
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1m
        exp_samples:
          - {labels: '{alertname="SkepContentLost"}', value: 1}

  - name: a log was damaged
    interval: 1m
    input_series:
      - {series: 'skep_build_info{job="skep", instance="a"}', values: '1x100'}
      - {series: 'skep_storage_corruptions_total{job="skep", instance="a"}', values: '1x30'}
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1m
        exp_samples:
          - {labels: '{alertname="SkepStorageCorrupt"}', value: 1}

  - name: a checkpoint is not written
    interval: 1m
    input_series:
      - {series: 'skep_build_info{job="skep", instance="a"}', values: '1x100'}
      - {series: 'skep_checkpoint_age_seconds{job="skep", instance="a", group="4"}', values: '0+60x30'}
      - {series: 'skep_raft_applied_index{job="skep", instance="a", group="4"}', values: '900x30'}
      - {series: 'skep_checkpoint_index{job="skep", instance="a", group="4"}', values: '800x30'}
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="SkepCheckpointOld"}', value: 1}

  - name: nothing changed since the checkpoint
    interval: 1m
    input_series:
      - {series: 'skep_build_info{job="skep", instance="a"}', values: '1x100'}
      - {series: 'skep_checkpoint_age_seconds{job="skep", instance="a", group="4"}', values: '0+60x30'}
      - {series: 'skep_raft_applied_index{job="skep", instance="a", group="4"}', values: '800x30'}
      - {series: 'skep_checkpoint_index{job="skep", instance="a", group="4"}', values: '800x30'}
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: []

  - name: the last backup is old
    interval: 1m
    input_series:
      - {series: 'skep_build_info{job="skep", instance="a"}', values: '1x3000'}
      - {series: 'skep_backup_last_success_timestamp_seconds{job="skep", instance="a"}', values: '1x3000'}
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2900m
        exp_samples:
          - {labels: '{alertname="SkepBackupOld"}', value: 1}

  - name: there are no backups
    interval: 1m
    input_series:
      - {series: 'skep_build_info{job="skep", instance="a"}', values: '1x3000'}
      - {series: 'skep_backup_last_success_timestamp_seconds{job="skep", instance="a"}', values: '0x3000'}
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2900m
        exp_samples: []

  - name: a backup failed
    interval: 1m
    input_series:
      - {series: 'skep_build_info{job="skep", instance="a"}', values: '1x100'}
      - {series: 'skep_backup_failures_total{job="skep", instance="a"}', values: '0x10 1x30'}
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="SkepBackupFailed"}', value: 1}

  - name: the queue of a node is long
    interval: 1m
    input_series:
      - {series: 'skep_build_info{job="skep", instance="a"}', values: '1x100'}
      - {series: 'skep_queue_drain_seconds{job="skep", instance="a"}', values: '900x40'}
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="SkepQueueSlow"}', value: 1}

  - name: more tasks arrive than are done
    interval: 1m
    input_series:
      - {series: 'skep_build_info{job="skep", instance="a"}', values: '1x100'}
      - {series: 'skep_job_queue_depth{job="skep", instance="a", priority="normal"}', values: '1000+100x90'}
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 75m
        exp_samples:
          - {labels: '{alertname="SkepBacklogGrows"}', value: 1}

  - name: the backlog falls
    interval: 1m
    input_series:
      - {series: 'skep_build_info{job="skep", instance="a"}', values: '1x100'}
      - {series: 'skep_job_queue_depth{job="skep", instance="a", priority="normal"}', values: '10000-100x90'}
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 75m
        exp_samples: []

  - name: scans return from other nodes
    interval: 1m
    input_series:
      - {series: 'skep_build_info{job="skep", instance="a"}', values: '1x100'}
      - {series: 'skep_scan_batches_total{job="skep", instance="a", target="fallback"}', values: '0+10x40'}
      - {series: 'skep_scan_batches_total{job="skep", instance="a", target="remote"}', values: '0+90x40'}
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="SkepScanFallbacks"}', value: 1}

  - name: a model crashes
    interval: 1m
    input_series:
      - {series: 'skep_build_info{job="skep", instance="a"}', values: '1x100'}
      - {series: 'skep_model_process_failures_total{job="skep", instance="a", model="m", version="2"}', values: '0+1x40'}
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="SkepModelProcessesFail"}', value: 1}

  - name: an unknown key had a valid certificate
    interval: 1m
    input_series:
      - {series: 'skep_build_info{job="skep", instance="a"}', values: '1x100'}
      - {series: 'skep_peer_connections_refused_total{job="skep", instance="a", cause="key_mismatch"}', values: '0x10 1x30'}
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="SkepKeyMismatch"}', value: 1}

  - name: a node of another cluster connects
    interval: 1m
    input_series:
      - {series: 'skep_build_info{job="skep", instance="a"}', values: '1x100'}
      - {series: 'skep_peer_connections_refused_total{job="skep", instance="a", cause="authority"}', values: '0+2x40'}
      - {series: 'skep_peer_connections_refused_total{job="skep", instance="a", cause="unknown"}', values: '0+2x40'}
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="SkepPeersRefused"}', value: 1}

  - name: refusals end after two minutes
    interval: 1m
    input_series:
      - {series: 'skep_build_info{job="skep", instance="a"}', values: '1x100'}
      - {series: 'skep_peer_connections_refused_total{job="skep", instance="a", cause="expired"}', values: '0 5 10 15+0x40'}
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 11m
        exp_samples: []

  - name: a certificate is not renewed
    interval: 1m
    input_series:
      - {series: 'skep_build_info{job="skep", instance="a"}', values: '1x100'}
      - {series: 'skep_certificate_expiry_seconds{job="skep", instance="a"}', values: '9000-60x30'}
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="SkepCertificateExpires"}', value: 1}

  - name: the certificate for clients is not renewed
    interval: 1m
    input_series:
      - {series: 'skep_build_info{job="skep", instance="a"}', values: '1x100'}
      - {series: 'skep_http_certificate_expires_timestamp_seconds{job="skep", instance="a"}', values: '1000000x100'}
      - {series: 'skep_http_certificate_files_unusable{job="skep", instance="a"}', values: '1x100'}
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples:
          - {labels: '{alertname="SkepHttpCertificateExpires"}', value: 1}
          - {labels: '{alertname="SkepHttpCertificateUnusable"}', value: 1}

  - name: a node does not confirm invalidations
    interval: 1m
    input_series:
      - {series: 'skep_build_info{job="skep", instance="a"}', values: '1x100'}
      - {series: 'skep_invalidation_duration_seconds_bucket{job="skep", instance="a", le="1"}', values: '0+1x40'}
      - {series: 'skep_invalidation_duration_seconds_bucket{job="skep", instance="a", le="5"}', values: '0+3x40'}
      - {series: 'skep_invalidation_duration_seconds_bucket{job="skep", instance="a", le="+Inf"}', values: '0+3x40'}
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 25m
        exp_samples:
          - {labels: '{alertname="SkepInvalidationsSlow"}', value: 1}

  - name: keys are tried
    interval: 1m
    input_series:
      - {series: 'skep_build_info{job="skep", instance="a"}', values: '1x100'}
      - {series: 'skep_auth_failures_total{job="skep", instance="a"}', values: '0+600x30'}
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="SkepAuthenticationFails"}', value: 1}

  - name: audit records are dropped
    interval: 1m
    input_series:
      - {series: 'skep_build_info{job="skep", instance="a"}', values: '1x100'}
      - {series: 'skep_audit_calls_dropped_total{job="skep", instance="a"}', values: '0+1x30'}
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="SkepAuditRecordsDropped"}', value: 1}

  - name: redlines are refused and runs fail
    interval: 1m
    input_series:
      - {series: 'skep_build_info{job="skep", instance="a"}', values: '1x100'}
      - {series: 'skep_redlines_total{job="skep", instance="a", outcome="changed"}', values: '0+10x60'}
      - {series: 'skep_redlines_total{job="skep", instance="a", outcome="version_mismatch"}', values: '0+2x20 50+10x39'}
      - {series: 'skep_pipeline_runs_total{job="skep", instance="a", status="failed"}', values: '0x20 1+1x39'}
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: []
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 50m
        exp_samples:
          - {labels: '{alertname="SkepRedlinesRefused"}', value: 1}
          - {labels: '{alertname="SkepPipelinesFail"}', value: 1}

  - name: each fault of a node has its alert within a minute
    interval: 1m
    input_series:
      - {series: 'skep_build_info{job="skep", instance="a"}', values: '1x100'}
      - {series: 'skep_cluster_held{job="skep", instance="a"}', values: '0 0 1x9'}
      - {series: 'skep_fault{job="skep", instance="a", kind="unreachable"}', values: '0 0 1x9'}
      - {series: 'skep_fault{job="skep", instance="a", kind="disk_stalled"}', values: '0 0 1x9'}
      - {series: 'skep_fault{job="skep", instance="a", kind="disk_slow"}', values: '0 0 1x9'}
      - {series: 'skep_fault{job="skep", instance="a", kind="disk_filling"}', values: '0 0 1x9'}
      - {series: 'skep_fault{job="skep", instance="a", kind="clock_refused"}', values: '0 0 1x9'}
      - {series: 'skep_fault{job="skep", instance="a", kind="clock_jump"}', values: '0 0 1x9'}
      - {series: 'skep_fault{job="skep", instance="a", kind="time_ahead"}', values: '0 0 1x9'}
      - {series: 'skep_fault{job="skep", instance="a", kind="replica_stuck"}', values: '0 0 1x9'}
      - {series: 'skep_fault{job="skep", instance="a", kind="root_key"}', values: '0 0 1x9'}
      - {series: 'skep_fault{job="skep", instance="a", kind="mail"}', values: '0 0 1x9'}
      - {series: 'skep_fault{job="skep", instance="a", kind="backup_location"}', values: '0 0 1x9'}
      - {series: 'skep_fault{job="skep", instance="a", kind="no_backup"}', values: '0 0 1x9'}
      - {series: 'skep_fault{job="skep", instance="a", kind="erasure"}', values: '0 0 1x9'}
      - {series: 'skep_fault{job="skep", instance="a", kind="backup_keys"}', values: '0 0 1x9'}
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1m
        exp_samples: []
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="SkepClusterHeld"}', value: 1}
          - {labels: '{alertname="SkepNodeUnreachable"}', value: 1}
          - {labels: '{alertname="SkepDiskStalled"}', value: 1}
          - {labels: '{alertname="SkepDiskSlow"}', value: 1}
          - {labels: '{alertname="SkepDiskFilling"}', value: 1}
          - {labels: '{alertname="SkepClockRefused"}', value: 1}
          - {labels: '{alertname="SkepClockJump"}', value: 1}
          - {labels: '{alertname="SkepTimeAhead"}', value: 1}
          - {labels: '{alertname="SkepReplicaStuck"}', value: 1}
          - {labels: '{alertname="SkepRootKeyUnusable"}', value: 1}
          - {labels: '{alertname="SkepMailRefused"}', value: 1}
          - {labels: '{alertname="SkepBackupLocationWrong"}', value: 1}
          - {labels: '{alertname="SkepNoBackup"}', value: 1}
          - {labels: '{alertname="SkepErasureFails"}', value: 1}
          - {labels: '{alertname="SkepBackupsLocked"}', value: 1}

  - name: a disk fills at a rate that uses it up within a day
    interval: 10m
    input_series:
      - {series: 'skep_storage_free_bytes{job="skep", instance="a"}', values: '1000-10x30'}
      - {series: 'skep_storage_free_bytes{job="skep", instance="b"}', values: '9000-10x30'}
    promql_expr_test:
      - expr: group by (instance) (ALERTS{alertname="SkepDiskFillsSoon", alertstate="firing"})
        eval_time: 2h
        exp_samples:
          - {labels: '{instance="a"}', value: 1}
