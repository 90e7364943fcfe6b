{{/* A line for each table and webhook that may not be deployed as it was written. Takes the values as given. */}}
{{- define "tidemark.changedFileProblems" }}
{{- range $path, $content := .tenants }}
{{- if kindIs "map" $content }}
{{- with include "tidemark.yamlDamage" $content }}
tenants.{{ $path }}: {{ . }}: write the file as JSON text after a |, or pass it with --set-file
{{- end }}
{{- else }}
{{- include "tidemark.encodingProblem" (dict "at" (print "tenants." $path) "text" $content) }}
{{- end }}
{{- end }}
{{- if kindIs "string" .webhooks }}
{{- include "tidemark.encodingProblem" (dict "at" "webhooks" "text" .webhooks) }}
{{- else }}
{{- range $webhook := .webhooks }}
{{- with include "tidemark.yamlDamage" $webhook }}
webhooks: in {{ $webhook.name }}, {{ . }}: write the whole file, {"webhooks": [...]}, as JSON text after a |, or pass it with --set-file
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/*
Says what Helm may have changed in a value that was written as YAML, or nothing. Helm reads NO as false and 010 as 8,
sorts keys, and can drop a null. Filters, grants and schemas are valid either way, so nothing else would notice that.
*/}}
{{- define "tidemark.yamlDamage" }}
  {{- $json := toJson . }}
  {{- $member := regexFind `[{,]"(grants|where|except|void|schema)":` $json | trimAll `{,":` }}
  {{- $name := regexFind `[{,]"(true|false|[0-9.-]+)":` $json | trimAll `{,":` }}
  {{- $rounded := include "tidemark.roundedNumbers" . }}
  {{- if $member }}Helm may have changed `{{ $member }}`, because it reads NO as false and sorts keys
  {{- else if $name }}Helm may have changed a name such as `on` or `010` to `{{ $name }}`
  {{- else if $rounded }}Helm may have rounded a number to {{ $rounded }}
  {{- end }}
{{- end }}

{{/* Lists the numbers in a value that may have lost digits, because Helm reads every number as a double. */}}
{{- define "tidemark.roundedNumbers" }}
  {{- $rounded := list }}
  {{- $withoutStrings := regexReplaceAll `"(\\.|[^"\\])*"` (toJson .) "" }}
  {{- range regexFindAll `-?\d[\d.e+-]*` $withoutStrings -1 }}
    {{- $isLarge := gt (trimPrefix "-" . | float64) 9007199254740991.0 }}
    {{- $digits := regexReplaceAll `^[-0.]+|\.|e.*` . "" }}
    {{- if or $isLarge (and (contains "." .) (gt (len $digits) 15)) }}{{ $rounded = append $rounded . }}{{ end }}
  {{- end }}
  {{- join ", " $rounded }}
{{- end }}

{{/* Takes a file's `text`, and where it is `at` in the values. */}}
{{- define "tidemark.encodingProblem" }}
{{- if ne .text (list .text | toJson | fromJsonArray | first) }}
{{ .at }}: is not valid UTF-8, so Helm would replace some characters: save the file as UTF-8
{{- end }}
{{- end }}
