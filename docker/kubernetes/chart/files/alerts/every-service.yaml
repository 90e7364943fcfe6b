# A rule file of Prometheus, and the `spec` of a PrometheusRule. Jobs that scrape Tidemark need `tidemark` in their
# names. Times are in minutes (`5m`, `5 * 60`), because the test that provokes each alert makes a minute shorter.
groups:
  - name: tidemark
    rules:
      - alert: TidemarkDown
        expr: up{job=~".*tidemark.*"} == 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.job }} does not respond on {{ or $labels.pod $labels.instance }}.'
          description: >-
            A service does not respond to Prometheus. No acknowledged write is lost.
          commands: |
            metrics up | grep tidemark
          runbook_url: docs/operating/alerts.md#tidemarkdown

      # A pod that does not exist has no `up`.
      - alert: TidemarkGone
        expr: |
          count by (namespace, job, tidemark_service) (last_over_time(process_start_time_seconds{tidemark_service!=""}[1440m]))
            unless count by (namespace, job, tidemark_service) (process_start_time_seconds{tidemark_service!=""})
        for: 3m
        labels:
          severity: critical
        annotations:
          summary: 'No replica of {{ $labels.tidemark_service }} is left.'
          description: >-
            A service that ran in the last 24 hours has no replica left. Its own alerts cannot fire.
          commands: |
            metrics up | grep tidemark
          runbook_url: docs/operating/alerts.md#tidemarkgone

      - alert: TidemarkRestarting
        expr: changes(process_start_time_seconds{tidemark_service!=""}[30m]) > 2
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.tidemark_service }} on {{ or $labels.pod $labels.instance }} was started {{ $value }} times in 30 minutes.'
          description: >-
            A service started more than twice in 30 minutes.
          commands: |
            metrics 'process_(start_time_seconds|resident_memory_bytes)'
          runbook_url: docs/operating/alerts.md#tidemarkrestarting

      - alert: TidemarkCheckFailing
        expr: tidemark_check_passed == 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.tidemark_service }} on {{ or $labels.pod $labels.instance }} is not ready: its check "{{ $labels.check }}" fails.'
          description: >-
            The store in the label `check` does not respond. Requests that need it get a 503.
          commands: |
            metrics tidemark_check_passed
            for service in "$RELAY" "$INGEST" "$FOLD"; do ask "$service/readyz"; done
          runbook_url: docs/operating/alerts.md#tidemarkcheckfailing

      # The first 500 of a route begins its series, which has no rate yet.
      - alert: TidemarkErrors
        expr: |
          sum by (namespace, tidemark_service, route) (
            rate(tidemark_http_request_seconds_count{status="500"}[5m]) > 0
            or (tidemark_http_request_seconds_count{status="500"} unless tidemark_http_request_seconds_count{status="500"} offset 5m)
              and on (job, instance) up offset 5m == 1
          )
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.tidemark_service }} responds with 500 on {{ $labels.route }}.'
          description: >-
            A service returns 500.
          commands: |
            metrics tidemark_http_request_seconds_count | grep 'status="500"'
          runbook_url: docs/operating/alerts.md#tidemarkerrors

      - alert: TidemarkUnavailable
        expr: |
          sum by (namespace, tidemark_service) (rate(tidemark_http_request_seconds_count{status="503", route!="/readyz"}[5m]))
            / sum by (namespace, tidemark_service) (rate(tidemark_http_request_seconds_count{route!~"/readyz|/livez|/metrics"}[5m]))
            > 0.05
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.tidemark_service }} refuses {{ $value | humanizePercentage }} of its requests with 503.'
          description: >-
            More than 5 % of the requests get a 503. Clients retry, and data waits at its senders.
          commands: |
            metrics tidemark_http_request_seconds_count | grep 'status="503"'
            metrics 'tidemark_(check_passed|http_refused_total)'
          runbook_url: docs/operating/alerts.md#tidemarkunavailable

      # Prometheus 3 stores the bound as 2.0.
      - alert: TidemarkSlow
        expr: |
          1 - sum by (namespace, tidemark_service) (rate(tidemark_http_request_seconds_bucket{method="POST", le=~"2|2.0"}[5m]))
            / sum by (namespace, tidemark_service) (rate(tidemark_http_request_seconds_count{method="POST"}[5m]))
            > 0.05
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $value | humanizePercentage }} of the writes to {{ $labels.tidemark_service }} take more than 2 seconds.'
          description: >-
            More than 5 % of the writes take over 2 seconds. Writes queue up, and will soon be refused.
          commands: |
            metrics 'tidemark_push_(queue_pushes|late_total)|tidemark_ingest_window_seconds_(sum|count)|nodejs_eventloop_lag_p99_seconds'
          runbook_url: docs/operating/alerts.md#tidemarkslow

      - alert: TidemarkAtLimit
        expr: sum by (namespace, tidemark_service, bound) (rate(tidemark_http_refused_total{bound!="pace"}[5m])) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.tidemark_service }} refuses requests at its limit "{{ $labels.bound }}".'
          description: >-
            A service returns 503 at the limit in the label `bound`.
          commands: |
            metrics 'tidemark_http_(refused_total|connections|requests|held_bytes)'
          runbook_url: docs/operating/alerts.md#tidemarkatlimit

      - alert: TidemarkServiceWarning
        expr: max by (namespace, tidemark_service) (tidemark_warnings) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.tidemark_service }} has {{ $value }} warnings, which tidemark status shows.'
          description: >-
            A service is ready, but has had a warning for 5 minutes.
          commands: |
            tidemark status
          runbook_url: docs/operating/alerts.md#tidemarkservicewarning
