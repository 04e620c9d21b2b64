# promtool test rules alerts_test.yaml
rule_files: [alerts.yaml]
tests:
  - name: a healthy installation whose callers make mistakes is quiet
    interval: 1m
    input_series:
      - {series: 'up{job="paddock"}', values: 1x40}
      - {series: 'paddock_sandbox_create_seconds_count{outcome="success"}', values: 0+10x40}
      - {series: 'paddock_sandbox_create_seconds_count{outcome="template_not_found"}', values: 0+10x40}
      - {series: paddock_control_lease_remaining_seconds, values: 0x40}
      - {series: paddock_control_lease_epoch, values: 0x40}
      - {series: paddock_network_rules_lost_total, values: 0x10 1x30}
      - {series: paddock_network_rules_restored_total, values: 0x10 1x30}
    promql_expr_test:
      - {expr: count(ALERTS), eval_time: 40m, exp_samples: []}

  - name: failures fire
    interval: 1m
    input_series:
      - {series: 'up{job="paddock"}', values: 0x40}
      - {series: 'paddock_sandbox_create_seconds_count{outcome="success"}', values: 0+10x40}
      - {series: 'paddock_sandbox_create_seconds_count{outcome="no_capacity"}', values: 0+10x40}
      - {series: paddock_control_lease_remaining_seconds, values: 0x40}
      - {series: paddock_control_lease_epoch, values: 1x40}
      - {series: paddock_network_rules_lost_total, values: 0x10 1x30}
      - {series: paddock_network_rules_restored_total, values: 0x40}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="PaddockRoleDown"}', value: 1}
          - {labels: '{alertname="PaddockCreatesFailing"}', value: 1}
          - {labels: '{alertname="PaddockControllerMissing"}', value: 1}
          - {labels: '{alertname="PaddockNetworkRulesLost"}', value: 1}

  - name: a rewound database fires once for two masters, until the recovery
    interval: 1m
    input_series:
      - {series: 'paddock_deletion_suspended{cause="rewound", instance="a"}', values: 0x10 3x20 0x10}
      - {series: 'paddock_deletion_suspended{cause="rewound", instance="b"}', values: 0x10 3x20 0x10}
      - {series: 'paddock_deletion_suspended{cause="foreign", instance="a"}', values: 0x40}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="PaddockDeletionSuspended"}', value: 1}
      - {expr: count(ALERTS), eval_time: 40m, exp_samples: []}

  - name: a host's restart, one failed upload and a tenant's quota are quiet
    interval: 1m
    input_series:
      - {series: 'paddock_hosts{health="healthy"}', values: 2x10 1x2 2x28}
      - {series: 'paddock_hosts{health="unknown"}', values: 0x10 1x2 0x28}
      - {series: 'paddock_durable_uploads_total{result="failed"}', values: 0x5 1x35}
      - {series: 'paddock_durable_uploads_total{result="skipped"}', values: 0+1x40}
      - {series: 'paddock_fleet_allocated{resource="memory"}', values: 80x40}
      - {series: 'paddock_fleet_allocatable{resource="memory"}', values: 100x40}
      - {series: 'paddock_fleet_allocated{resource="sandboxes"}', values: 5x40}
      - {series: 'paddock_fleet_allocatable{resource="sandboxes"}', values: 0x40}
    promql_expr_test:
      - {expr: 'count(last_over_time(ALERTS{alertstate="firing"}[40m]))', eval_time: 40m, exp_samples: []}

  - name: a dead host, failing uploads and full hosts fire once for two masters
    interval: 1m
    input_series:
      - {series: 'paddock_hosts{instance="a",health="healthy"}', values: 1x40}
      - {series: 'paddock_hosts{instance="a",health="unknown"}', values: 1x40}
      - {series: 'paddock_hosts{instance="b",health="unknown"}', values: 1x40}
      - {series: 'paddock_durable_uploads_total{instance="a",result="failed"}', values: 0x4 1x4 2x4 3x4 4x4 5x4 6x4 7x5}
      - {series: 'paddock_durable_uploads_total{instance="b",result="failed"}', values: 0x40}
      - {series: 'paddock_fleet_allocated{instance="a",resource="memory"}', values: 95x40}
      - {series: 'paddock_fleet_allocatable{instance="a",resource="memory"}', values: 100x40}
      - {series: 'paddock_fleet_allocated{instance="b",resource="memory"}', values: 95x40}
      - {series: 'paddock_fleet_allocatable{instance="b",resource="memory"}', values: 100x40}
      - {series: 'paddock_fleet_allocated{instance="a",resource="cpu"}', values: 1x40}
      - {series: 'paddock_fleet_allocatable{instance="a",resource="cpu"}', values: 8x40}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="PaddockHostsUnreachable"}', value: 1}
          - {labels: '{alertname="PaddockUploadsFailing"}', value: 1}
          - {labels: '{alertname="PaddockCapacityLow"}', value: 1}

  - name: unusable hosts and damaged copies fire
    interval: 1m
    input_series:
      - {series: 'paddock_hosts{health="healthy"}', values: 0x40}
      - {series: 'paddock_hosts{health="not_ready"}', values: 2x40}
      - {series: 'paddock_durable_problems{problem="damaged"}', values: 1x40}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="PaddockHostsNotReady"}', value: 1}
          - {labels: '{alertname="PaddockNoHealthyHost"}', value: 1}
          - {labels: '{alertname="PaddockCopiesDamaged"}', value: 1}

  - name: a guard that does not run fires, and one that is starting does not
    interval: 1m
    input_series:
      - {series: 'paddock_node_unprotected{host_id="pending"}', values: 1x10}
      - {series: 'paddock_node_unprotected{host_id="new"}', values: 0x4 1 1 0x3}
      - {series: paddock_node_protection_unknown, values: 1x10}
    promql_expr_test:
      - expr: count by (alertname, host_id) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="PaddockNodeUnprotected",host_id="pending"}', value: 1}
          - {labels: '{alertname="PaddockNodeProtectionUnknown"}', value: 1}

  - name: a blocked eviction fires once for two masters, and a slow drain does not
    interval: 1m
    input_series:
      - {series: 'paddock_node_eviction_blocked{instance="a",host_id="full"}', values: 1x10}
      - {series: 'paddock_node_eviction_blocked{instance="b",host_id="full"}', values: 1x10}
      - {series: 'paddock_node_eviction_blocked{instance="a",host_id="slow"}', values: 0x10}
    promql_expr_test:
      - expr: count by (alertname, host_id) (ALERTS{alertstate="firing"})
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="PaddockNodeEvictionBlocked",host_id="full"}', value: 1}
