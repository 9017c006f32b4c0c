# Alerting rules for Prometheus: list this file under `rule_files`, and adapt the thresholds.
groups:
  - name: pulsing
    rules:
      - alert: PulsingMemberSuspect
        expr: avg_over_time(pulsing_members{status="suspect"}[5m]) > 0.2
        annotations: { summary: Members keep missing their probes }
      - alert: PulsingClusterSplit
        expr: min by (job) (pulsing_members{status="alive"}) < count by (job) (pulsing_members{status="alive"})
        for: 2m
        annotations: { summary: A node sees fewer members than are running }
      - alert: PulsingEventLoopBlocked
        expr: rate(pulsing_event_loop_delay_seconds_sum[5m]) > 0.25
        for: 5m
        annotations: { summary: The event loop is blocked for a quarter of the time }
      - alert: PulsingCallsWait
        expr: histogram_quantile(0.99, sum by (job, rpc_method, le) (rate(pulsing_call_wait_duration_seconds_bucket[5m]))) > 1
        for: 5m
        annotations: { summary: Calls wait more than a second for their turn }
      - alert: PulsingCallsFail
        expr: sum by (job) (rate(rpc_server_call_duration_seconds_count{error_type!~"|business"}[5m])) / sum by (job) (rate(rpc_server_call_duration_seconds_count[5m])) > 0.01
        for: 5m
        annotations: { summary: More than 1 % of the calls fail }
      - alert: PulsingGroupFallsBehind
        expr: deriv(sum by (job, messaging_destination_name, messaging_consumer_group_name) (pulsing_queue_lag)[10m:]) > 0
        for: 30m
        annotations: { summary: The lag of a group keeps growing }
      - alert: PulsingJobsFailed
        expr: pulsing_jobs_failed > 0
        annotations: { summary: Jobs have used up their attempts }
