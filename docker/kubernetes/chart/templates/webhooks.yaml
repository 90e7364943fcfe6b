{{- $model := include "tidemark.model" . | fromJson }}
{{- with $model.values.webhooks }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $model.name }}-webhooks
  labels: {{- include "tidemark.labels" (dict "root" $ "component" "relay") | nindent 4 }}
data:
  webhooks.json: {{ ternary . (toJson (dict "webhooks" .)) (kindIs "string" .) | quote }}
{{- end }}
