apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: holdfast
  labels: { app.kubernetes.io/name: holdfast }
spec:
  selector:
    matchLabels: { app.kubernetes.io/name: holdfast }
  podMetricsEndpoints:
    - port: admin
      interval: 5s # some alerts wait only 10 s
      relabelings:
        # The alerts expect this job.
        - { targetLabel: job, replacement: holdfast }
        # A pod keeps its name when it restarts, but not its address.
        - { targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name] }
