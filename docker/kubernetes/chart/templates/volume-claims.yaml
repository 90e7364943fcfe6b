{{- $model := include "tidemark.model" . | fromJson }}
{{- range $model.pods }}
{{- if .hasVolume }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ .name }}
  labels: {{- include "tidemark.labels" (dict "root" $ "component" .component) | nindent 4 }}
  # These tell Helm, Argo CD and Flux not to delete the data.
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  accessModes: {{ toJson $model.values.persistence.accessModes }}
  {{- /* An empty one has a meaning: a volume that already exists. */}}
  {{- if not (kindIs "invalid" $model.values.persistence.storageClassName) }}
  storageClassName: {{ quote $model.values.persistence.storageClassName }}
  {{- end }}
  resources: { requests: { storage: {{ $model.values.persistence.size }} } }
{{- end }}
{{- end }}
