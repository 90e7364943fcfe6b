{{/* A line for each table and webhook that would not be deployed as it was written. Takes the values as given. */}}
{{- define "tidemark.changedFileProblems" }}
{{- range $path, $content := .tenants }}
{{- if kindIs "map" $content }}
{{- /* Ingest itself reads the numbers of a schema as doubles. */}}
{{- with include "tidemark.roundedNumbers" (omit $content "schema") }}
tenants.{{ $path }}: Helm may have rounded a number to {{ . }}: write the file as JSON text after a |, or pass it with --set-file
{{- end }}
{{- else if ne $content (list $content | toJson | fromJsonArray | first) }}
tenants.{{ $path }}: is not valid UTF-8, so Helm would replace some characters: save the file as UTF-8
{{- end }}
{{- end }}
{{- range $webhook := .webhooks }}
{{- with include "tidemark.roundedNumbers" $webhook }}
webhooks: Helm may have rounded a number of {{ $webhook.name }} to {{ . }}: supply the whole file in files.RELAY_WEBHOOKS_FILE
{{- end }}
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

{{/* Changes that may be harmless, so that a refusal would stop releases that work. Takes the values. */}}
{{- define "tidemark.changedFileWarnings" }}
{{- range $path, $content := .tenants }}
{{- if and (kindIs "map" $content) (kindIs "map" $content.grants) }}
{{- if gt (without (values $content.grants) (dict "insert" false) | uniq | len) 1 }}
WARNING: tenants.{{ $path }}: Helm has sorted the grants by name, and a caller with several roles gets the first. To keep your order, write the file as JSON text after a |.
{{- end }}
{{- end }}
{{- end }}
{{- range $name, $value := pick . "tenants" "webhooks" }}
{{- if regexMatch `[{,]"(true|false)":` (toJson $value) }}
WARNING: {{ $name }}: a field is named true or false, which is how Helm reads y, n, yes, no, on and off. Put such a name in quotes.
{{- end }}
{{- end }}
{{- end }}
