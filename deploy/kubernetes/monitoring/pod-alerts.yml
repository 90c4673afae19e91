# The alerts that only Kubernetes needs. `make kubernetes-alerts` adds them to rules.yaml, and `make test-monitoring` tests them.
groups:
  # A pod that was deleted or finds no machine is no target of Prometheus, so it is not reported as down.
  - name: holdfast-pods
    rules:
      - alert: HoldfastPodMissing
        expr: max by (instance) (max_over_time(up{job="holdfast"}[1d])) unless on (instance) up{job="holdfast"}
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Pod {{ $labels.instance }} does not run any more; `kubectl describe pod` says why"
      - alert: HoldfastNoPods
        expr: absent(up{job="holdfast"})
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "No pod of Holdfast runs, or Prometheus does not select the PodMonitor"
