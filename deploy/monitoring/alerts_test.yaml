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
