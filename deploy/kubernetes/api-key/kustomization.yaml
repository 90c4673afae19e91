# Gives the API key in the secret holdfast-key to all commands in the containers: those of `kubectl exec`, preStop and the jobs.
# The key is a file, so it can be replaced without a restart.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - { path: pod.yaml, target: { kind: StatefulSet, name: holdfast } }
  - { path: pod.yaml, target: { kind: Job, name: holdfast-init } }
  - { path: cron-job.yaml, target: { kind: CronJob, name: holdfast-verify } }
