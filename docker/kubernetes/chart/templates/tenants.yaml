{{- $model := include "tidemark.model" . | fromJson }}
{{- include "tidemark.refuseLostTables" (dict "model" $model "release" .Release) }}
{{- if $model.values.tenants }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $model.name }}-tenants
  labels: {{- include "tidemark.labels" (dict "root" $ "component" "ingest") | nindent 4 }}
data:
  {{- range $path, $content := $model.values.tenants }}
  {{ include "tidemark.tenantKey" $path }}: {{ ternary $content (toJson $content) (kindIs "string" $content) | quote }}
  {{- end }}
{{- end }}
