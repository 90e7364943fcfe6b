groups:
  - name: tidemark-fold-worker
    rules:
      - alert: TidemarkFoldLagging
        expr: max by (namespace, pod, instance) (tidemark_fold_oldest_seconds) > 5 * 60
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: 'Documents are {{ $value | humanizeDuration }} behind the log on {{ or $labels.pod $labels.instance }}.'
          description: >-
            Documents are more than 5 minutes behind the log, or a rebuild has been failing for that long.
          commands: |
            tidemark fold status
            ask "$FOLD/readyz"
          runbook_url: docs/operating/alerts.md#tidemarkfoldlagging

      # Here and in the next rule: what a new pod counts before its first scrape is no increase.
      - alert: TidemarkOpsParked
        expr: |
          sum by (namespace) (
            increase(tidemark_fold_ops_total{outcome="parked"}[60m]) > 0
            or tidemark_fold_ops_total{outcome="parked"} > 0 and on (job, instance) time() - process_start_time_seconds < 60 * 60
          )
        labels:
          severity: warning
        annotations:
          summary: 'Ops of the last hour could not be folded and were parked.'
          description: >-
            Ops of the last hour could not be folded.
          commands: |
            tidemark fold streams
            tidemark fold parked 0.events
          runbook_url: docs/operating/alerts.md#tidemarkopsparked

      - alert: TidemarkDocumentsRefused
        expr: max by (namespace) (tidemark_fold_failed_projections + tidemark_fold_mismatches) > 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: 'Reads of some documents are refused, because a projection has failed or cannot be rebuilt.'
          description: >-
            Reads of some documents get a 409, because a projection has failed at an event, or for a cause such as an
            edit after a deletion. Totals go on.
          commands: |
            tidemark fold status
          runbook_url: docs/operating/alerts.md#tidemarkdocumentsrefused

      - alert: TidemarkViewIncomplete
        expr: |
          sum by (namespace, end) (
            increase(tidemark_fold_seqs_total{end=~"late|truncated"}[60m]) > 0
            or tidemark_fold_seqs_total{end=~"late|truncated"} > 0 and on (job, instance) time() - process_start_time_seconds < 60 * 60
          )
        labels:
          severity: critical
        annotations:
          summary: 'A watermark passed ops that were not folded ({{ $labels.end }}).'
          description: >-
            A watermark passed unfolded ops, so readers may have seen incomplete documents.
          commands: |
            metrics tidemark_fold_seqs_total
            tidemark fold streams
          runbook_url: docs/operating/alerts.md#tidemarkviewincomplete

      - alert: TidemarkFeedBehind
        expr: max by (namespace, pod, instance) (max_over_time(tidemark_feed_record_age_seconds[10m])) > 720 * 60
        labels:
          severity: critical
        annotations:
          summary: 'The fold-worker on {{ or $labels.pod $labels.instance }} reads changes that are {{ $value | humanizeDuration }} old. DynamoDB deletes them after 24 hours.'
          description: >-
            The fold-worker reads DynamoDB changes that are more than 12 hours old. Their expiry loses no op, but forces
            a slow census.
          commands: |
            metrics 'tidemark_feed_(record_age_seconds|shard_events_total|leases)'
            tidemark fold status
          runbook_url: docs/operating/alerts.md#tidemarkfeedbehind

      - alert: TidemarkTablesDiffer
        expr: |
          count_values by (namespace) ("checksum", tidemark_tables_checksum{tidemark_service="ingest"})
            unless count_values by (namespace) ("checksum", tidemark_tables_checksum{tidemark_service="fold-worker"})
            and on (namespace) tidemark_tables_checksum{tidemark_service="fold-worker"}
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'No fold-worker has the totals and indexes that ingest has.'
          description: >-
            For 10 minutes, no fold-worker has had the totals and indexes that ingest has. No event is lost.
          commands: |
            tidemark status
          runbook_url: docs/operating/alerts.md#tidemarktablesdiffer

      - alert: TidemarkFoldIdle
        expr: |
          sum by (namespace) (rate(tidemark_intake_appended_total[10m])) > 0
            and sum by (namespace) (rate(tidemark_fold_ops_total[15m])) == 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: 'The relay appends events, and no fold-worker folds any.'
          description: >-
            The relay appends events, and no fold-worker has folded an op for 15 minutes.
          commands: |
            tidemark status
          runbook_url: docs/operating/alerts.md#tidemarkfoldidle

      - alert: TidemarkOpsNotFolded
        expr: |
          sum by (namespace) (
            increase(tidemark_fold_ops_total{outcome="not_folded"}[60m]) > 0 or tidemark_fold_refused_streams > 0
          )
        labels:
          severity: warning
        annotations:
          summary: 'Ops became no document, because they have no reducer or their stream id is too long.'
          description: >-
            Ops of the last hour have no reducer, or the views cannot store their stream's id.
          commands: |
            tidemark status
          runbook_url: docs/operating/alerts.md#tidemarkopsnotfolded
