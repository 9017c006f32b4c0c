# Alerting rules for Prometheus: list this file under `rule_files`, and adapt the thresholds.
groups:
  - name: pulsing
    rules:
      # Fires for an hour. A node that shuts down has left, and is not dead.
      - alert: PulsingNodeDied
        expr: >-
          max by (job) (max_over_time(pulsing_members{status="dead"}[1h])) > 0
          or max by (job) (increase(pulsing_member_deaths_total[1h])) > 0
        annotations: { summary: "A node has died; `pulsing log` says what was lost" }
      # Needs no survivor, but a target that stays listed when its node is gone.
      - alert: PulsingNodeDown
        expr: up == 0 and on (job, instance) max_over_time(pulsing_members{status="alive"}[1d])
        for: 2m
        annotations: { summary: A node does not answer scrapes }
      - alert: PulsingClusterGone
        expr: >-
          count by (job) (max_over_time(pulsing_members{status="alive"}[1h]))
          unless count by (job) (pulsing_members{status="alive"})
        for: 2m
        annotations: { summary: No node of the cluster is scraped any more }
      - alert: PulsingCallsReachNoNode
        expr: sum by (job) (rate(pulsing_errors_total{source="unreached"}[2m])) > 0
        for: 3m
        annotations: { summary: Calls keep failing before they reach an actor }
      - alert: PulsingWorkflowsFailed
        expr: sum by (job) (increase(pulsing_errors_total{source="run"}[1h])) > 0
        annotations: { summary: A run of a workflow has failed in the last hour }
      # A rolling update may pause runs briefly. A node that has restarted counts a paused run only
      # from its next try, up to 15 minutes later, so the alert outlasts that gap.
      - alert: PulsingWorkflowsPaused
        expr: sum by (job, workflow) (pulsing_workflow_paused) > 0
        for: 5m
        keep_firing_for: 20m
        annotations: { summary: "Runs are paused; `pulsing workflow NAME --paused` says why" }
      - alert: PulsingStorageFails
        expr: max by (job) (pulsing_storage_failing) > 0
        for: 2m
        annotations: { summary: "A storage cannot be read or written; `pulsing status` says why" }
      # Leave out the copies of production that are meant to stay held.
      - alert: PulsingWorkHeld
        expr: max by (job, scope, name) (pulsing_held) > 0
        for: 30m
        annotations: { summary: "Work is still held; `pulsing status` says how to resume it" }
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
      - alert: PulsingJobsDropped
        expr: sum by (job, messaging_destination_name) (increase(pulsing_jobs_dropped_total[1h])) > 0
        annotations: { summary: Retention has deleted unfinished jobs in the last hour }
      # A server also counts as down while it loads its model.
      - alert: PulsingModelServerDown
        expr: max by (job, server, server_node) (pulsing_model_server_up) == 0
        for: 5m
        annotations: {
          summary: "A model server offers no model; the Models tab of the dashboard says why",
        }
