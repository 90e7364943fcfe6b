{{- $model := include "tidemark.model" . | fromJson }}
{{- $monitoring := $model.values.monitoring }}
{{- $labels := mustMergeOverwrite (include "tidemark.labels" (dict "root" $) | fromYaml) $monitoring.labels | toYaml }}
{{- if $monitoring.podMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $model.name }}
  labels: {{- $labels | nindent 4 }}
spec:
  # The alerts look for jobs with `tidemark` in their names.
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels: {{- include "tidemark.selector" (dict "release" $.Release.Name) | nindent 6 }}
  podMetricsEndpoints:
    {{- range $model.pods }}
    {{- range .services }}
    - { port: {{ include "tidemark.metricsPort" . }}, interval: {{ $monitoring.interval }} }
    {{- end }}
    {{- end }}
{{- end }}
{{- if $monitoring.alerts }}
{{- range $path, $_ := .Files.Glob "files/alerts/*.yaml" }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $model.name }}-{{ base $path | trimSuffix ".yaml" }}
  labels: {{- $labels | nindent 4 }}
spec: {{- $.Files.Get $path | replace "docs/operating/alerts.md" $monitoring.runbooks | replace "tidemark-export-" (printf "%s-export-" $model.name) | fromYaml | toYaml | nindent 2 }}
{{- end }}
{{- end }}
{{- if $monitoring.dashboards }}
{{- range $path, $_ := .Files.Glob "files/dashboards/*.json" }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $model.name }}-{{ base $path | trimSuffix ".json" }}-dashboard
  # The label by which Grafana's sidecar finds dashboards.
  labels:
    grafana_dashboard: '1'
    {{- $labels | nindent 4 }}
data:
  tidemark-{{ base $path }}: {{ $.Files.Get $path | toJson }}
{{- end }}
{{- end }}
