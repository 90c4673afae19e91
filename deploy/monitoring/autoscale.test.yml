# Tests the query of docs/operate/autoscale.md: `promtool test rules deploy/monitoring/autoscale.test.yml`.
tests:
  - name: workers come from zero, stay while they are busy, and go a minute later
    interval: 5s
    input_series:
      - { series: 'holdfast_queues_reported{group="1", instance="n1"}', values: "1x60" }
      - { series: 'holdfast_queue_depth{group="1", queue="books", instance="n1"}', values: "0x11 17x11 0x36" }
      - { series: 'holdfast_queue_local_steps{group="1", queue="books", instance="n1"}', values: "0x60" }
      - { series: 'holdfast_queue_places_in_use{group="1", queue="books", instance="n1"}', values: "0x23 17x23 0x24" }
      - { series: 'holdfast_queue_steps_at_limits{group="1", queue="books", instance="n1"}', values: "0x60" }
    promql_expr_test:
      - expr: &wanted |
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
        eval_time: 55s
        exp_samples: [{ labels: "{}", value: 0 }]
      - { expr: *wanted, eval_time: 1m, exp_samples: [{ labels: "{}", value: 3 }] }
      - { expr: *wanted, eval_time: 3m55s, exp_samples: [{ labels: "{}", value: 3 }] }
      - { expr: *wanted, eval_time: 4m50s, exp_samples: [{ labels: "{}", value: 3 }] }
      - { expr: *wanted, eval_time: 5m, exp_samples: [{ labels: "{}", value: 0 }] }

  - name: partitions add up, and a leader that was replaced does not count twice
    interval: 5s
    input_series:
      - { series: 'holdfast_queues_reported{group="1", instance="n1"}', values: "1x60" }
      - { series: 'holdfast_queue_depth{group="1", queue="books", instance="n1"}', values: "16x60" }
      - { series: 'holdfast_queue_local_steps{group="1", queue="books", instance="n1"}', values: "0x60" }
      - { series: 'holdfast_queue_places_in_use{group="1", queue="books", instance="n1"}', values: "0x60" }
      - { series: 'holdfast_queue_steps_at_limits{group="1", queue="books", instance="n1"}', values: "0x60" }
      - { series: 'holdfast_queues_reported{group="1", instance="n2"}', values: "1x60" }
      - { series: 'holdfast_queue_depth{group="1", queue="books", instance="n2"}', values: "16x60" }
      - { series: 'holdfast_queue_local_steps{group="1", queue="books", instance="n2"}', values: "0x60" }
      - { series: 'holdfast_queue_places_in_use{group="1", queue="books", instance="n2"}', values: "0x60" }
      - { series: 'holdfast_queue_steps_at_limits{group="1", queue="books", instance="n2"}', values: "0x60" }
      - { series: 'holdfast_queues_reported{group="2", instance="n3"}', values: "1x60" }
      - { series: 'holdfast_queue_depth{group="2", queue="books", instance="n3"}', values: "8x60" }
      - { series: 'holdfast_queue_local_steps{group="2", queue="books", instance="n3"}', values: "0x60" }
      - { series: 'holdfast_queue_places_in_use{group="2", queue="books", instance="n3"}', values: "0x60" }
      - { series: 'holdfast_queue_steps_at_limits{group="2", queue="books", instance="n3"}', values: "0x60" }
    promql_expr_test:
      - { expr: *wanted, eval_time: 1m, exp_samples: [{ labels: "{}", value: 3 }] }

  - name: steps that wait for the worker of their run add no workers
    interval: 5s
    input_series:
      - { series: 'holdfast_queues_reported{group="1", instance="n1"}', values: "1x60" }
      - { series: 'holdfast_queue_depth{group="1", queue="books", instance="n1"}', values: "312x60" }
      - { series: 'holdfast_queue_local_steps{group="1", queue="books", instance="n1"}', values: "312x60" }
      - { series: 'holdfast_queue_places_in_use{group="1", queue="books", instance="n1"}', values: "8x60" }
      - { series: 'holdfast_queue_steps_at_limits{group="1", queue="books", instance="n1"}', values: "0x60" }
    promql_expr_test:
      - { expr: *wanted, eval_time: 1m, exp_samples: [{ labels: "{}", value: 1 }] }

  - name: steps at limits keep one worker
    interval: 5s
    input_series:
      - { series: 'holdfast_queues_reported{group="1", instance="n1"}', values: "1x60" }
      - { series: 'holdfast_queue_depth{group="1", queue="books", instance="n1"}', values: "0x60" }
      - { series: 'holdfast_queue_local_steps{group="1", queue="books", instance="n1"}', values: "0x60" }
      - { series: 'holdfast_queue_places_in_use{group="1", queue="books", instance="n1"}', values: "0x60" }
      - { series: 'holdfast_queue_steps_at_limits{group="1", queue="books", instance="n1"}', values: "5000x60" }
    promql_expr_test:
      - { expr: *wanted, eval_time: 1m, exp_samples: [{ labels: "{}", value: 1 }] }

  - name: a queue without series needs no worker, whatever waits in another one
    interval: 5s
    input_series:
      - { series: 'holdfast_queues_reported{group="1", instance="n1"}', values: "1x60" }
      - { series: 'holdfast_queue_depth{group="1", queue="mail", instance="n1"}', values: "99x60" }
      - { series: 'holdfast_queue_local_steps{group="1", queue="mail", instance="n1"}', values: "0x60" }
      - { series: 'holdfast_queue_places_in_use{group="1", queue="mail", instance="n1"}', values: "0x60" }
      - { series: 'holdfast_queue_steps_at_limits{group="1", queue="mail", instance="n1"}', values: "0x60" }
    promql_expr_test:
      - { expr: *wanted, eval_time: 1m, exp_samples: [{ labels: "{}", value: 0 }] }

  - name: a failover keeps the number, and a long outage of one partition makes it unknown
    interval: 5s
    input_series:
      - { series: 'holdfast_queues_reported{group="1", instance="n1"}', values: "1x11 stale" }
      - { series: 'holdfast_queue_depth{group="1", queue="books", instance="n1"}', values: "80x11 stale" }
      - { series: 'holdfast_queue_local_steps{group="1", queue="books", instance="n1"}', values: "0x11 stale" }
      - { series: 'holdfast_queue_places_in_use{group="1", queue="books", instance="n1"}', values: "0x11 stale" }
      - { series: 'holdfast_queue_steps_at_limits{group="1", queue="books", instance="n1"}', values: "0x11 stale" }
      - { series: 'holdfast_queues_reported{group="1", instance="n2"}', values: "0x47 1x12" }
      - { series: 'holdfast_queue_depth{group="1", queue="books", instance="n2"}', values: "0x47 80x12" }
      - { series: 'holdfast_queue_local_steps{group="1", queue="books", instance="n2"}', values: "0x60" }
      - { series: 'holdfast_queue_places_in_use{group="1", queue="books", instance="n2"}', values: "0x60" }
      - { series: 'holdfast_queue_steps_at_limits{group="1", queue="books", instance="n2"}', values: "0x60" }
      - { series: 'holdfast_queues_reported{group="2", instance="n2"}', values: "1x60" }
    promql_expr_test:
      - { expr: *wanted, eval_time: 55s, exp_samples: [{ labels: "{}", value: 10 }] }
      - { expr: *wanted, eval_time: 1m5s, exp_samples: [{ labels: "{}", value: 10 }] }
      - { expr: *wanted, eval_time: 1m50s, exp_samples: [{ labels: "{}", value: 10 }] }
      - { expr: *wanted, eval_time: 3m, exp_samples: [] }
      - { expr: *wanted, eval_time: 4m, exp_samples: [{ labels: "{}", value: 10 }] }

  - name: the number is unknown while no node responds
    interval: 5s
    input_series:
      - { series: 'holdfast_queues_reported{group="1", instance="n1"}', values: "1x11 stale" }
      - { series: 'holdfast_queue_depth{group="1", queue="books", instance="n1"}', values: "80x11 stale" }
      - { series: 'holdfast_queue_local_steps{group="1", queue="books", instance="n1"}', values: "0x11 stale" }
      - { series: 'holdfast_queue_places_in_use{group="1", queue="books", instance="n1"}', values: "0x11 stale" }
      - { series: 'holdfast_queue_steps_at_limits{group="1", queue="books", instance="n1"}', values: "0x11 stale" }
    promql_expr_test:
      - { expr: *wanted, eval_time: 3m, exp_samples: [] }
