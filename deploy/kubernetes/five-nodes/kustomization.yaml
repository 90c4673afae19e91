# Five nodes, of which two may fail. A running cluster of three also has to add the new ones (docs/operate/install.md).
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
replicas:
  - { name: holdfast, count: 5 }
patches:
  - target: { kind: Job, name: holdfast-init }
    patch: |
      - op: replace
        path: /spec/template/spec/containers/0/args/5
        value: holdfast-0.holdfast-nodes:7101,holdfast-1.holdfast-nodes:7101,holdfast-2.holdfast-nodes:7101,holdfast-3.holdfast-nodes:7101,holdfast-4.holdfast-nodes:7101
  - target: { kind: StatefulSet, name: holdfast }
    patch: |
      - op: replace
        path: /spec/template/spec/topologySpreadConstraints/0/minDomains
        value: 5
