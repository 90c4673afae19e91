# Lets the Prometheus Operator read the metrics of the nodes, and gives it the alerts.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources: [monitor.yaml, rules.yaml]
patches:
  # The labels by which your Prometheus selects monitors and rules. The Helm chart kube-prometheus-stack expects the name of its release.
  - target: { group: monitoring.coreos.com }
    patch: |
      - { op: add, path: /metadata/labels/release, value: kube-prometheus-stack }
