# Alerts for skep. Load the file with `rule_files` in prometheus.yml, or use `groups` as the `spec` of a PrometheusRule.
# No alert depends on the name of the scrape job; each job is taken for one cluster. `runbook_url` is a path in the
# repository of skep: put the address of your copy before it.
#
# critical: clients are affected, or data or keys are in danger. warning: look at it today.

groups:
  - name: skep-availability
    rules:
      - alert: SkepAbsent
        expr: absent(skep_build_info)
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: Prometheus reads no skep node
          description: All nodes are down, or the scrape configuration does not find them.
          runbook_url: node/docs/operate/failures.md#no-majority
      - alert: SkepNodeDown
        # The node that reaches the fewest others counts, so this also shows a partition between two nodes.
        expr: max by (job) (sum by (job, instance) (skep_nodes{state=~"down|lost"})) > 0
        for: 30s
        labels: {severity: warning}
        annotations:
          summary: "A node of {{ $labels.job }} does not reach {{ $value }} others"
          description: The cluster continues while a majority runs. Start the nodes again with their directories.
          runbook_url: node/docs/operate/failures.md#a-node-fails
      - alert: SkepGroupWithoutLeader
        expr: skep_groups_without_leader > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} knows no leader of {{ $value }} Raft groups"
          description: Tenants of these shards get 503. An election takes two seconds; after that a majority is missing.
          runbook_url: node/docs/operate/failures.md#no-majority
      - alert: SkepLeadersWrong
        # Leaders on a node that Prometheus cannot read are not counted.
        expr: sum by (job) (skep_raft_leader) != max by (job) (skep_raft_groups) unless on (job) up == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} has {{ $value }} leaders of Raft groups instead of one for each"
          description: Tenants of a shard without a leader get 503. Check that Prometheus reads every node.
          runbook_url: node/docs/operate/failures.md#no-majority
      - alert: SkepErrors
        # A node that is not ready answers its probes with 503.
        expr: |
          sum by (job) (rate(skep_api_requests_total{status=~"5..", route!~"/readyz|/trafficz"}[5m]))
            / sum by (job) (rate(skep_api_requests_total{route!~"/readyz|/trafficz"}[5m])) > 0.01
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the responses of {{ $labels.job }} are 5xx"
          description: The `code` of the responses and the log of the nodes say why.
          runbook_url: node/docs/operate/failures.md
      - alert: SkepConnectionsRefused
        expr: increase(skep_http_connections_refused_total[5m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses client connections"
          description: As many connections are open as http.connections_max allows.
          runbook_url: node/docs/operate/failures.md#overload

  # The nodes confirm these faults themselves, so the alerts do not wait. `skep cluster status` has the details.
  - name: skep-faults
    rules:
      - alert: SkepNodeUnreachable
        expr: skep_fault{kind="unreachable"} > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot reach a node that runs"
          description: "Shards have moved away from the broken link. One more failure may stop them."
          runbook_url: node/docs/operate/paged.md#a-node-is-unreachable
      - alert: SkepDiskStalled
        expr: skep_fault{kind="disk_stalled"} > 0
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} does not answer"
          description: "Its shards have moved to other nodes, and it takes no traffic."
          runbook_url: node/docs/operate/paged.md#a-disk-is-stalled-or-slow
      - alert: SkepDiskSlow
        expr: skep_fault{kind="disk_slow"} > 0
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} is far slower than those of the other nodes"
          description: "Its shards have moved to other nodes, and it takes no traffic."
          runbook_url: node/docs/operate/paged.md#a-disk-is-stalled-or-slow
      - alert: SkepDiskFilling
        expr: skep_fault{kind="disk_filling"} > 0
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} is nearly full"
          description: "Enlarge the disk or delete content, before the node refuses new content."
          runbook_url: node/docs/operate/paged.md#a-disk-is-filling
      - alert: SkepDiskFillsSoon
        expr: predict_linear(skep_storage_free_bytes[6h], 86400) < 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} will be full within a day"
          description: "That is at the rate of the last six hours. Enlarge the disk or delete content."
          runbook_url: node/docs/operate/paged.md#a-disk-is-filling
      - alert: SkepClockRefused
        expr: skep_fault{kind="clock_refused"} > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} or one of its peers has a wrong clock"
          description: "Nodes refuse new connections of a node whose clock is more than ten minutes off."
          runbook_url: node/docs/operate/paged.md#one-clock-is-wrong
      - alert: SkepClockJump
        expr: max by (job) (skep_fault{kind="clock_jump"}) > 0
        labels: {severity: critical}
        annotations:
          summary: "All clocks of {{ $labels.job }} have jumped, or it was off for days"
          description: "The cluster serves at its earlier time. If the clocks are right, run `skep cluster resume`."
          runbook_url: node/docs/operate/paged.md#all-clocks-have-jumped
      - alert: SkepTimeAhead
        expr: max by (job) (skep_fault{kind="time_ahead"}) > 0
        labels: {severity: warning}
        annotations:
          summary: "The time of a shard of {{ $labels.job }} is ahead of the clocks"
          description: "Its keys, trials and months end early."
          runbook_url: node/docs/operate/paged.md#all-clocks-have-jumped
      - alert: SkepReplicaStuck
        expr: skep_fault{kind="replica_stuck"} > 0
        labels: {severity: warning}
        annotations:
          summary: "A replica on {{ $labels.instance }} applies no entries"
          description: "Its shard has one working replica less."
          runbook_url: node/docs/operate/paged.md#a-replica-is-stuck
      - alert: SkepRootKeyUnusable
        expr: skep_fault{kind="root_key"} > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot open its keys with the root key"
          description: "It runs on the keys in its memory. Do not restart it."
          runbook_url: node/docs/operate/paged.md#the-root-key-does-not-work
      - alert: SkepMailRefused
        expr: skep_fault{kind="mail"} > 0
        labels: {severity: warning}
        annotations:
          summary: "The mail server refuses the mail of {{ $labels.instance }}"
          description: "Invitations and resets of passwords do not arrive."
          runbook_url: node/docs/operate/paged.md#the-mail-server-refuses
      - alert: SkepBackupLocationWrong
        expr: skep_fault{kind="backup_location"} > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot read the backup location, or does not share it"
          description: "A restore may not find the newest backup."
          runbook_url: node/docs/operate/paged.md#backups-are-missing
      - alert: SkepNoBackup
        expr: max by (job) (skep_fault{kind="no_backup"}) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has no backup"
          description: "Set backup.location on every node, and run `skep cluster backup --wait`."
          runbook_url: node/docs/operate/paged.md#backups-are-missing
      - alert: SkepBackupsLocked
        expr: max by (job) (skep_fault{kind="backup_keys"}) > 0
        labels: {severity: critical}
        annotations:
          summary: "The root key of {{ $labels.job }} does not open its backups"
          description: "They cannot be restored, and no new one can be made."
          runbook_url: node/docs/operate/paged.md#the-root-key-does-not-work
      - alert: SkepErasureFails
        expr: skep_fault{kind="erasure"} > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot erase or encrypt its files"
          description: "Deleted content stays on its disk, and erasures wait for it."
          runbook_url: node/docs/operate/paged.md#files-are-not-erased
      - alert: SkepClusterHeld
        expr: max by (job) (skep_cluster_held) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} is on hold since a restore"
          description: "It sends no webhooks and runs no schedules until `skep cluster resume`."
          runbook_url: node/docs/operate/paged.md#the-cluster-is-on-hold

  - name: skep-replication
    rules:
      - alert: SkepUnderReplicated
        expr: max by (job) (skep_raft_groups_under_replicated) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} Raft groups of {{ $labels.job }} have too few voters"
          description: Lost replicas are replaced after cluster.replace_after_s, if there is a node for them.
          runbook_url: node/docs/operate/nodes.md#placement
      - alert: SkepFollowerBehind
        expr: skep_raft_lag_entries > 1000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A follower of group {{ $labels.group }} is {{ $value }} entries behind {{ $labels.instance }}"
          description: Its disk or its network does not keep up. `skep cluster status` shows which node it is.
          runbook_url: node/docs/operate/doctor.md#status
      - alert: SkepStandbyBehind
        # The lag is infinite while a copy is missing.
        expr: min by (job, region) (skep_standby_lag_seconds) > 10
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The copies of region {{ $labels.region }} are {{ $value }} s behind"
          description: A promotion would lose the writes of that time. `skep cluster regions` shows the state of the region.
          runbook_url: node/docs/operate/regions.md#the-standby
      - alert: SkepReplicaStopped
        # A replica has not reached the entry at which the first one was five minutes ago.
        expr: |
          skep_raft_applied_index
            < on (job, group) group_left () max by (job, group) (skep_raft_applied_index offset 5m)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} on {{ $labels.instance }} is minutes behind its other replicas"
          description: The replica does not receive entries or does not apply them. The log of the node says why.
          runbook_url: node/docs/operate/failures.md#a-node-is-suspended-or-partitioned
      - alert: SkepMembershipChangesFail
        expr: |
          sum by (job, kind) (increase(skep_raft_membership_changes_total{stage="failed"}[30m]))
            > 0.9 * sum by (job, kind) (increase(skep_raft_membership_changes_total{stage="started"}[30m]))
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Changes of the kind {{ $labels.kind }} fail in {{ $labels.job }}"
          description: A replica or a leader cannot move. The log of the leader of the meta group says why.
          runbook_url: node/docs/operate/nodes.md#placement
      - alert: SkepProposalsSlow
        expr: |
          histogram_quantile(0.99,
            sum by (job, instance, le) (rate(skep_proposal_duration_seconds_bucket[5m]))) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "1 % of the writes on {{ $labels.instance }} take over {{ $value | humanizeDuration }}"
          description: The disk or the network is slow. `skep doctor --data DIR` measures the disk.
          runbook_url: node/docs/operate/doctor.md#doctor
      - alert: SkepClockSkew
        expr: skep_clock_skew_seconds > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The clock of a node is {{ $value | humanizeDuration }} from that of {{ $labels.instance }}"
          description: Start NTP on all nodes.
          runbook_url: node/docs/operate/failures.md#a-clock-is-wrong

  - name: skep-storage
    rules:
      - alert: SkepDiskFull
        expr: sum by (job) (increase(skep_errors_total{code="507"}[10m])) > 0
        labels: {severity: critical}
        annotations:
          summary: "Disks of {{ $labels.job }} are full"
          description: Requests with new content get 507.
          runbook_url: node/docs/operate/failures.md#a-disk-is-full
      - alert: SkepDiskReserve
        expr: skep_storage_full > 0
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} has less than its reserve free"
          description: The node refuses new content. Delete some, or enlarge the disk.
          runbook_url: node/docs/operate/failures.md#a-disk-is-full
      - alert: SkepContentLost
        expr: max by (job) (skep_storage_lost_content) > 0
        labels: {severity: critical}
        annotations:
          summary: "Content of {{ $labels.job }} is lost on every replica"
          description: "`skep doctor` names it."
          runbook_url: node/docs/operate/failures.md#content-is-lost
      - alert: SkepStorageCorrupt
        expr: skep_storage_corruptions_total > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} found damaged files"
          description: The node gets new copies from the others. Check its disk. A restart ends this alert.
          runbook_url: node/docs/operate/failures.md#the-log-is-damaged
      - alert: SkepCheckpointOld
        # Five times the default of storage.checkpoint_interval_s.
        expr: skep_checkpoint_age_seconds > 300 and skep_raft_applied_index > skep_checkpoint_index
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} on {{ $labels.instance }} has an old checkpoint"
          description: It is {{ $value | humanizeDuration }} old, and entries were applied since. See the log of the node.
          runbook_url: node/docs/operate/paged.md
      - alert: SkepBackupOld
        # Two days: twice a backup.interval_s of 86400. SkepNoBackup covers clusters without a backup.
        expr: time() - (max by (job) (skep_backup_last_success_timestamp_seconds) > 0) > 172800
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The last backup of {{ $labels.job }} is {{ $value | humanizeDuration }} old"
          description: The log of the leader of the meta group says why there is no newer one.
          runbook_url: node/docs/operate/backup.md#checking-backups
      - alert: SkepBackupFailed
        expr: sum by (job) (increase(skep_backup_failures_total[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: "A backup of {{ $labels.job }} failed"
          description: "`skep cluster backups` shows the reason. The schedule starts another one."
          runbook_url: node/docs/operate/backup.md#how-backups-work

  - name: skep-work
    rules:
      - alert: SkepQueueSlow
        expr: skep_queue_drain_seconds > 300
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} needs {{ $value | humanizeDuration }} for its queued documents"
          description: Add nodes, or cores and inference.slots.
          runbook_url: node/docs/operate/doctor.md#readiness
      - alert: SkepBacklogGrows
        expr: |
          sum by (job) (skep_job_queue_depth) > 100
            and sum by (job) (skep_job_queue_depth) > 1.2 * sum by (job) (skep_job_queue_depth offset 30m)
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} tasks are queued in {{ $labels.job }}, and more arrive than are done"
          description: Add nodes, or cores and inference.slots.
          runbook_url: node/docs/jobs.md#scheduling-order
      - alert: SkepScanFallbacks
        expr: |
          sum by (job) (rate(skep_scan_batches_total{target="fallback"}[10m]))
            / sum by (job) (rate(skep_scan_batches_total[10m])) > 0.05
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the scans in {{ $labels.job }} return from another node"
          description: Nodes that looked idle declined or were silent, so the scans take longer.
          runbook_url: node/docs/operate/paged.md
      - alert: SkepModelProcessesFail
        expr: sum by (job, model, version) (increase(skep_model_process_failures_total[30m])) > 3
        labels: {severity: warning}
        annotations:
          summary: "Processes of model {{ $labels.model }} {{ $labels.version }} crash, hang or use too much memory"
          description: Their documents count as failed attempts. Roll the version back.
          runbook_url: node/docs/models.md#failure-isolation

  - name: skep-security
    rules:
      - alert: SkepKeyMismatch
        expr: sum by (job, instance) (increase(skep_peer_connections_refused_total{cause="key_mismatch"}[1h])) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} was shown a valid certificate with an unknown key"
          description: The key of the authority is stolen, or tls/node.key of a node was replaced. Find out which.
          runbook_url: node/docs/operate/trust.md#refused-connections
      - alert: SkepPeersRefused
        # Nodes that have just joined are unknown for a moment. The window is shorter than the wait, so that refusals
        # which have ended raise no alert.
        expr: |
          sum by (job, instance, cause)
            (increase(skep_peer_connections_refused_total{cause!~"key_mismatch|unknown"}[3m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses connections between nodes: {{ $labels.cause }}"
          description: The page says what each cause means and what to do.
          runbook_url: node/docs/operate/trust.md#refused-connections
      - alert: SkepCertificateExpires
        # A quarter of the default of node.certificate_ttl_s. Certificates are renewed after two thirds.
        expr: skep_certificate_expiry_seconds < 21600
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The certificate of {{ $labels.instance }} ends in {{ $value | humanizeDuration }}"
          description: It was not renewed. Other nodes will refuse this one.
          runbook_url: node/docs/operate/trust.md#node-identity-and-certificates
      - alert: SkepHttpCertificateExpires
        # Authorities and their tools renew certificates a month before the end.
        expr: skep_http_certificate_expires_timestamp_seconds - time() < 14 * 86400
        for: 1h
        labels: {severity: critical}
        annotations:
          summary: "The certificate for clients of {{ $labels.instance }} ends in {{ $value | humanizeDuration }}"
          description: Clients will refuse the node. Renew it; the node reads the files again by itself.
          runbook_url: node/docs/operate/tls.md#renewal
      - alert: SkepHttpCertificateUnusable
        expr: skep_http_certificate_files_unusable > 0
        for: 30s
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot use its new certificate for clients"
          description: It keeps the one from before. `skep cluster status` says what is wrong with the files.
          runbook_url: node/docs/operate/tls.md#renewal
      - alert: SkepInvalidationsSlow
        expr: |
          histogram_quantile(0.9, sum by (job, le) (rate(skep_invalidation_duration_seconds_bucket[10m]))) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Revocations and plan changes in {{ $labels.job }} wait for a lease to expire"
          description: A node does not confirm invalidations. They are in force after 2 s at most.
          runbook_url: node/docs/operate/failures.md#a-node-is-suspended-or-partitioned
      - alert: SkepAuthenticationFails
        expr: sum by (job) (rate(skep_auth_failures_total[5m])) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanize }} requests per second to {{ $labels.job }} have no valid key"
          description: Unknown or expired keys are being tried. The audit of the cluster has the addresses.
          runbook_url: node/docs/operate/paged.md
      - alert: SkepAuditRecordsDropped
        expr: sum by (job) (increase(skep_audit_calls_dropped_total[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "Refused calls are missing in audits of {{ $labels.job }}"
          description: Records of refusals and reads could not be written. Records of changes are complete.
          runbook_url: node/docs/operate/failures.md#tasks-audits-and-actors
  - name: skep-business
    rules:
      - alert: SkepRedlinesRefused
        expr: |
          sum by (job) (increase(skep_redlines_total{outcome!~"changed|unchanged"}[15m])) > 20
            and sum by (job) (rate(skep_redlines_total{outcome!~"changed|unchanged"}[15m]))
              / sum by (job) (rate(skep_redlines_total[15m])) > 0.25
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} refuses more than a quarter of all redlines"
          description: A client may be working on outdated versions. The label `outcome` of the metric has the reasons.
          runbook_url: node/docs/exports.md#business-metrics
      - alert: SkepPipelinesFail
        expr: sum by (job) (increase(skep_pipeline_runs_total{status="failed"}[1h])) > 3
        labels: {severity: warning}
        annotations:
          summary: "Several runs of pipelines in {{ $labels.job }} have failed within an hour"
          description: Each failed run names its step and the cause, and can be retried for seven days.
          runbook_url: node/docs/pipelines.md#runs
