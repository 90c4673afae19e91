# Tests the alerts about pods: `promtool test rules deploy/kubernetes/monitoring/pod-alerts.test.yml`.
rule_files: [pod-alerts.yml]
evaluation_interval: 5s

tests:
  - name: a pod is reported if it stays away, and not if it restarts
    interval: 30s
    input_series:
      - { series: 'up{job="holdfast", instance="holdfast-0"}', values: "1x3 stale 1x15 stale" }
      - { series: 'up{job="holdfast", instance="holdfast-1"}', values: "1x7 stale" }
    alert_rule_test:
      - { eval_time: 2m20s, alertname: HoldfastPodMissing }
      - eval_time: 6m
        alertname: HoldfastPodMissing
        exp_alerts:
          - exp_labels: { severity: warning, instance: holdfast-1 }
            exp_annotations: { summary: "Pod holdfast-1 does not run any more; `kubectl describe pod` says why" }
      - { eval_time: 6m, alertname: HoldfastNoPods }
      - eval_time: 12m
        alertname: HoldfastNoPods
        exp_alerts:
          - exp_labels: { severity: critical, job: holdfast }
            exp_annotations: { summary: "No pod of Holdfast runs, or Prometheus does not select the PodMonitor" }
