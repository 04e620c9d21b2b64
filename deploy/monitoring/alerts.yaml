# Prometheus alert rules for Paddock. See docs/monitoring.md.
groups:
  - name: paddock
    rules:
      - alert: PaddockRoleDown
        expr: up{job=~".*paddock.*"} == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not answer scrapes."
          description: Check the process and its log.

      - alert: PaddockAPIErrors
        expr: |
          sum by (face) (rate(paddock_http_request_seconds_count{status=~"5.."}[10m]))
            / sum by (face) (rate(paddock_http_request_seconds_count[10m])) > 0.05
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "More than 5% of the requests to {{ $labels.face }} fail with a server error."
          description: The log has the fault code and the request id of each.

      - alert: PaddockCreatesFailing
        # Requests that are the caller's mistake, such as an unknown template, do not count.
        expr: |
          sum(rate(paddock_sandbox_create_seconds_count{outcome=~"internal|deadline_exceeded|store_unavailable|no_host|no_capacity|host_unreachable|runtime_failed|disk_full"}[10m]))
            / sum(rate(paddock_sandbox_create_seconds_count[10m])) > 0.1
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: More than 10% of sandbox creates fail for lack of a working host or database.
          description: Run `paddock host list`, and see which outcomes paddock_sandbox_create_seconds counts.

      - alert: PaddockCreatesShed
        expr: sum by (reason) (rate(paddock_create_queue_shed_total[5m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The master keeps rejecting queued creates ({{ $labels.reason }})."
          description: Add hosts, or raise the admission limits in the scheduler's rules.

      - alert: PaddockDeletionSuspended
        expr: max by (cause) (paddock_deletion_suspended) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Deletions wait for `paddock recover`, because {{ $value }} hosts and stores show a {{ $labels.cause }} database."
          description: After a failover that lost commits, new sandboxes expire as usual, and older ones do not. Run `paddock recover --dry-run`, and see docs/deletion.md.

      - alert: PaddockHostsUnreachable
        expr: max(paddock_hosts{health="unknown"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} hosts send no heartbeats."
          description: Their sandboxes are unreachable, and creates use the other hosts. `paddock host list` names them; repair or remove each.

      - alert: PaddockHostsNotReady
        expr: max(paddock_hosts{health="not_ready"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} hosts accept no sandboxes."
          description: "`paddock host list` gives the cause, such as a full disk."

      - alert: PaddockNodeEvictionBlocked
        expr: max by (host_id) (paddock_node_eviction_blocked) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Kubernetes wants the node of host {{ $labels.host_id }}, which cannot be emptied."
          description: A provider's upgrade will fail, or destroy what is left. `paddock host info` shows the drain; add a host, delete what cannot move, or uncordon the node.

      - alert: PaddockNodeUnprotected
        expr: max by (host_id) (paddock_node_unprotected) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "No guard protects the Kubernetes node of host {{ $labels.host_id }}."
          description: A provider's upgrade would delete the node with its sandboxes. Run `paddock doctor --services` in a master's pod to see why.

      - alert: PaddockNodeProtectionUnknown
        expr: max(paddock_node_protection_unknown) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The masters cannot read the Kubernetes nodes and their guards.
          description: New hosts get no guard, and a cordon starts no drain. Run `paddock doctor --services` in a master's pod to see why.

      - alert: PaddockNoHealthyHost
        expr: max(paddock_hosts{health="healthy"}) == 0 and max(paddock_hosts) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: No host accepts sandboxes.
          description: Run `paddock host list`.

      - alert: PaddockCapacityLow
        expr: max by (resource) (paddock_fleet_allocated / (paddock_fleet_allocatable > 0)) > 0.9
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "More than 90% of the healthy hosts' capacity is allocated ({{ $labels.resource }})."
          description: Add hosts, or raise their quotas, before creates fail.

      - alert: PaddockUploadsFailing
        # The window covers the longest delay between retries. It is shorter than `for`, so one failure stays quiet.
        expr: sum(increase(paddock_durable_uploads_total{result="failed"}[10m])) > 0
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: Saved state cannot be made durable, and would be lost with its host.
          description: Check the object store and its credentials. The master's log has the cause.

      - alert: PaddockCopiesDamaged
        expr: max(paddock_durable_problems{problem="damaged"}) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} durable copies are damaged or missing, and were not repaired."
          description: "`paddock verify` names them."

      - alert: PaddockSchedulerDegraded
        expr: sum(increase(paddock_scheduler_blind_decisions_total[10m])) > 0
        labels: {severity: critical}
        annotations:
          summary: Most hosts stopped reporting, and the scheduler uses their last known state.
          description: Check the network between the hosts and the master, and the database.

      - alert: PaddockHostsExcluded
        expr: max(paddock_scheduler_breakers{state="open"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Hosts get no sandboxes because calls to them fail.
          description: The master's log names them.

      - alert: PaddockSchedulerRulesInvalid
        expr: paddock_scheduler_config_good == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The scheduler's rules file on {{ $labels.instance }} is invalid."
          description: The last valid rules apply until a restart. `paddock schedule config` shows the errors.

      - alert: PaddockOutboxMessagesDead
        expr: max(paddock_outbox_messages{state="dead"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A background task exhausted its retries.
          description: The master's log names it.

      - alert: PaddockTimeoutPausesFailing
        expr: sum by (code) (increase(paddock_timeout_pause_failures_total[2h])) > 2
        labels: {severity: warning}
        annotations:
          summary: "Sandboxes that timed out cannot be paused ({{ $labels.code }})."
          description: They keep running until a pause succeeds or someone deletes them. The master's log names each one.

      - alert: PaddockNetworkRulesLost
        expr: paddock_network_rules_lost_total > paddock_network_rules_restored_total
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The nftables rules on {{ $labels.instance }} were removed and could not be restored."
          description: Its sandboxes have no network, and it accepts no creates. Run `paddock doctor` there.

      - alert: PaddockBuildsQueued
        expr: max(paddock_builds_waiting) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: Template builds have been waiting for 30 minutes.
          description: Raise templatecenter.max_concurrent_builds, or add a template center.

      - alert: PaddockBuildsFailing
        expr: sum by (outcome) (increase(paddock_build_seconds_count{outcome=~"registry_rate_limited|registry_unavailable|store_unavailable|disk_full|build_failed"}[30m])) > 2
        labels: {severity: warning}
        annotations:
          summary: "Template builds fail with {{ $labels.outcome }}."
          description: docs/faults.md has the remedy for that code.

      - alert: PaddockBuildersDying
        expr: sum(increase(paddock_jobs_stalled_total[1h])) > 1
        labels: {severity: warning}
        annotations:
          summary: Template centers exit during builds.
          description: Check their memory limit and their log.

      - alert: PaddockControllerMissing
        # A controller takes the lease only once it is needed, so an installation without agents stays quiet.
        expr: max(paddock_control_lease_remaining_seconds) == 0 and max(paddock_control_lease_epoch) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: No controller holds the lease, so agent runs make no progress.
          description: Start a controller, and check its log.

      - alert: PaddockControllerFlapping
        expr: max(delta(paddock_control_lease_epoch[30m])) > 5
        labels: {severity: warning}
        annotations:
          summary: Controllers keep losing the lease.
          description: Check the latency of the database and the controllers' log.

      - alert: PaddockCertificateExpiring
        expr: paddock_certificate_expiry_timestamp_seconds - time() < 3 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.instance }} expires within three days."
          description: Replace your own certificate, or see the log for why Paddock's was not renewed.
