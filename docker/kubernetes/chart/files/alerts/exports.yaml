# These rules read kube-state-metrics. The chart puts the name of its release into the names of the jobs.
groups:
  - name: tidemark-exports
    rules:
      # A failed job began after the last success. The CronJob's own status would hide jobs that hang back to back.
      - alert: TidemarkExportFailed
        expr: |
          max by (namespace, cronjob) (label_replace(
            kube_job_status_start_time{job_name=~"tidemark-export-.+"}
              and on (namespace, job_name) kube_job_failed{condition="true"} == 1,
            "cronjob", "$1", "job_name", "(.+)-[0-9]+"
          ))
            >= (
              max by (namespace, cronjob) (kube_cronjob_status_last_successful_time)
                or max by (namespace, cronjob) (kube_cronjob_created)
            )
        labels:
          severity: warning
        annotations:
          summary: 'The export {{ $labels.cronjob }} has failed, and has not succeeded since.'
          description: >-
            A scheduled export has failed, so its files may lack events or values. The next successful run ends the
            alert.
          commands: |
            metrics kube_job_failed | grep export
          runbook_url: docs/operating/alerts.md#tidemarkexportfailed

      # A running job delays the next one, but only until its deadline.
      - alert: TidemarkExportMissing
        expr: |
          kube_cronjob_next_schedule_time{cronjob=~"tidemark-export-.+"} < time()
            unless on (namespace, cronjob) kube_cronjob_status_active > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: 'The export {{ $labels.cronjob }} is due, but has not started.'
          description: >-
            An export has been due for 15 minutes, and no job is running. The alert ends when a job starts, or when you
            suspend the CronJob.
          commands: |
            metrics kube_cronjob_next_schedule_time | grep export
          runbook_url: docs/operating/alerts.md#tidemarkexportmissing
