{{- $model := include "tidemark.model" . | fromJson }}
{{- $values := $model.values }}
{{- $services := dict }}
{{- range $model.pods }}{{ range .services }}{{ $_ := set $services .name . }}{{ end }}{{ end }}
{{- $settings := $services.relay.settings }}
{{- /* Image and confinement are those of the relay. The job gets none of its files, settings or permissions. */}}
{{- $relay := include "tidemark.container" (dict "service" $services.relay "pod" dict "values" $values "version" .Chart.AppVersion) | fromYaml }}
{{- /* The services' variables for AWS would override the job's credentials, or send its files to another server. */}}
{{- $env := list }}
{{- range $values.pod.env }}
  {{- if not (regexMatch "^(AWS|TIDEMARK)_" .name) }}{{ $env = append $env . }}{{ end }}
{{- end }}
{{- /* A mount may also name a volume that only the services have, such as `data`. */}}
{{- $mounts := list }}
{{- range $mount := $values.pod.volumeMounts }}
  {{- range $values.pod.volumes }}{{ if eq .name $mount.name }}{{ $mounts = append $mounts $mount }}{{ end }}{{ end }}
{{- end }}
{{- range $key, $export := $values.exports }}
{{- $component := printf "export-%s" $key }}
{{- $name := printf "%s-%s" $model.name $component }}
{{- $selector := include "tidemark.selector" (dict "release" $.Release.Name "component" $component) }}
{{- if gt (len $name) 52 }}{{ fail (printf "exports.%s: the CronJob's name %s has more than 52 characters: shorten it" $key $name) }}{{ end }}
{{- if and (not .token) (ne $settings.TIDEMARK_AUTH "none") }}{{ fail (printf "exports.%s.token: give {secret, key} of a token with the permission read" $key) }}{{ end }}
{{- $args := .args | default list }}
{{- range list $services.relay $services.ingest }}
  {{- $args = append $args (printf "--%s=http://%s-%s:%s" .name $model.name .name (include "tidemark.port" .address)) }}
{{- end }}
{{- with .endpoint }}{{ $args = append $args (printf "--endpoint=%s" .) }}{{ end }}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}
  labels: {{- include "tidemark.labels" (dict "root" $ "component" $component) | nindent 4 }}
spec:
  schedule: {{ .schedule | default "@hourly" | quote }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      activeDeadlineSeconds: {{ .deadlineSeconds | default 3600 | int }}
      {{- /* A retry would find no new null, and so hide the failure of the run that wrote one. */}}
      backoffLimit: 0
      template:
        metadata:
          labels: {{- mustMergeOverwrite (fromYaml $selector) ($values.pod.labels | default dict) | toYaml | nindent 12 }}
          annotations: {{ mustMergeOverwrite (dict) ($values.pod.annotations | default dict) (.annotations | default dict) | toJson }}
        spec:
          restartPolicy: Never
          serviceAccountName: {{ .serviceAccount | default "default" | quote }}
          automountServiceAccountToken: false
          enableServiceLinks: false
          imagePullSecrets: {{ toJson $values.image.pullSecrets }}
          {{- range $option := list "securityContext" "nodeSelector" "tolerations" "affinity" "priorityClassName" "topologySpreadConstraints" "volumes" }}
          {{- with index $values.pod $option }}
          {{ $option }}: {{ toJson . }}
          {{- end }}
          {{- end }}
          containers:
            - name: export
              {{- pick $relay "image" "imagePullPolicy" "securityContext" | toYaml | nindent 14 }}
              resources: {{ toJson $values.pod.resources }}
              command: [tidemark, export]
              {{- /* Kubernetes would expand $(NAME). */}}
              args: {{ concat $args (list "--" .table .place) | toJson | replace "$" "$$" }}
              {{- with $mounts }}
              volumeMounts: {{ toJson . }}
              {{- end }}
              env:
                {{- range $env }}
                - {{ toJson . }}
                {{- end }}
                - { name: AWS_REGION, value: {{ .region | default $settings.AWS_REGION | default "us-east-1" | quote }} }
                {{- with .token }}
                - { name: TIDEMARK_TOKEN, valueFrom: { secretKeyRef: { name: {{ quote .secret }}, key: {{ quote .key }} } } }
                {{- end }}
              {{- with .credentials }}
              envFrom: [{ secretRef: { name: {{ quote . }} } }]
              {{- end }}
{{- if $values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  labels: {{- include "tidemark.labels" (dict "root" $ "component" $component) | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- $selector | nindent 6 }}
  policyTypes: [Ingress, Egress]
  egress:
    {{- if $values.networkPolicy.dns }}
    - {{ include "tidemark.dnsRule" $values.networkPolicy }}
    {{- end }}
    - to:
        - podSelector:
            matchLabels: {{- include "tidemark.selector" (dict "release" $.Release.Name) | nindent 14 }}
      ports:
        {{- range list $services.relay $services.ingest }}
        - { protocol: TCP, port: {{ include "tidemark.port" .address }} }
        {{- end }}
    {{- /* The bucket is reached like an archive. */}}
    {{- $bucket := dict "TIDEMARK_ARCHIVE" .place "TIDEMARK_ARCHIVE_ENDPOINT" .endpoint }}
    {{- $service := dict "key" "export" "settings" $bucket "stores" dict "options" (dict "serviceAccount" (dict "annotations" dict)) }}
    {{- range include "tidemark.egress" (dict "pod" (dict "services" (list $service)) "policy" $values.networkPolicy) | fromJson }}
    {{- with . }}{{ toYaml . | nindent 4 }}{{ end }}
    {{- end }}
{{- end }}
{{- end }}
