{{- $model := include "tidemark.model" . | fromJson }}
{{- range $pod := $model.pods }}
{{- $scaling := .options.autoscaling }}
{{- $labels := include "tidemark.labels" (dict "root" $ "component" .component) }}
{{- if eq $scaling.by "cpu" }}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: {{ .name }}
  labels: {{- $labels | nindent 4 }}
spec:
  scaleTargetRef: { apiVersion: apps/v1, kind: Deployment, name: {{ .name }} }
  minReplicas: {{ $scaling.min }}
  maxReplicas: {{ $scaling.max }}
  metrics:
    - type: Resource
      resource: { name: cpu, target: { type: Utilization, averageUtilization: {{ $scaling.cpuPercent }} } }
{{- else if eq $scaling.by "lag" }}
{{- $token := $scaling.token }}
{{- if $token }}
---
apiVersion: keda.sh/v1alpha1
kind: TriggerAuthentication
metadata:
  name: {{ .name }}
  labels: {{- $labels | nindent 4 }}
spec:
  secretTargetRef: [{ parameter: token, name: {{ $token.secret }}, key: {{ $token.key }} }]
{{- end }}
---
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  name: {{ .name }}
  labels: {{- $labels | nindent 4 }}
spec:
  scaleTargetRef: { name: {{ .name }} }
  minReplicaCount: {{ $scaling.min }}
  maxReplicaCount: {{ $scaling.max }}
  triggers:
    {{- /* Only where fold-workers divide the streams do more of them surely lower the CPU. */}}
    {{- $stores := (first .services).stores }}
    {{- $divides := and (eq ($stores.FOLD_VIEWS | default "") "postgres") (eq ($stores.FOLD_OP_STORE | default "") "postgres") }}
    {{- if or (ne .component "fold-worker") $divides }}
    # The higher number counts: that for requests and readers, or that for the backlog, which the service reports.
    - { type: cpu, metricType: Utilization, metadata: { value: {{ $scaling.cpuPercent | quote }} } }
    {{- end }}
    {{- range .services }}
    - type: metrics-api
      metadata:
        url: http://{{ $model.name }}-{{ .name }}.{{ $.Release.Namespace }}.svc:{{ include "tidemark.port" .address }}/v1/scale
        valueLocation: replicas
        targetValue: '1'
        {{- if $token }}
        authMode: bearer
        {{- end }}
      {{- if $token }}
      authenticationRef: { name: {{ $pod.name }} }
      {{- end }}
    {{- end }}
{{- end }}
{{- end }}
