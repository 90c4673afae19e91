# Scales the Deployment `books-worker`, whose workers serve the queue `books` with a capacity of 8. docs/operate/autoscale.md explains it.
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  name: books-worker
spec:
  scaleTargetRef: { name: books-worker }
  minReplicaCount: 0
  maxReplicaCount: 20
  pollingInterval: 10
  cooldownPeriod: 300
  triggers:
    - type: prometheus
      metricType: AverageValue
      metadata:
        serverAddress: http://prometheus-operated.monitoring:9090
        threshold: "1" # the query returns the number of workers
        ignoreNullValues: "false" # no result means that the demand is unknown, and not that it is zero
        query: |
          ceil(max_over_time((
            (
              sum(max by (group) (
                holdfast_queue_depth{queue="books"}
                - holdfast_queue_local_steps{queue="books"}
                + holdfast_queue_places_in_use{queue="books"}
              ))
              + max(holdfast_queue_steps_at_limits{queue="books"} > bool 0)
              or vector(0)
            )
            and min(max by (group) (holdfast_queues_reported)) == 1
          )[1m:5s]) / 8)
