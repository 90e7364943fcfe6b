{{/* The pod of the console, in the form of the model's pods. It is placed like the others, and gets none of their
     files, variables or rights. */}}
{{- define "tidemark.consolePod" }}
  {{- $own := .values.console }}
  {{- $name := printf "%s-console" .name }}
  {{- $settings := pick (first .services).settings "TIDEMARK_AUTH" "TIDEMARK_LOG_LEVEL" "TIDEMARK_PRESTOP_SECS" }}
  {{- $settings = merge $settings (dict "CONSOLE_ADDR" (regexReplaceAll "[0-9]+$" (first .services).address "8790") "CONSOLE_PATH" $own.path) }}
  {{- range .services }}
    {{- $url := printf "http://%s-%s:%s" $.name .name (include "tidemark.port" .address) }}
    {{- $_ := set $settings (printf "CONSOLE_%s_URL" (trimSuffix "_ADDR" .addressSetting)) $url }}
  {{- end }}
  {{- if eq $settings.TIDEMARK_AUTH "none" }}
    {{- $_ := set $settings "CONSOLE_HOSTS" (list $name .values.hosts.console | compact | join ",") }}
  {{- end }}
  {{- $placement := pick .values.pod "securityContext" "annotations" "labels" "nodeSelector" "tolerations" "affinity" "priorityClassName" }}
  {{- $options := merge (dict "autoscaling" (dict "by" "none")) $own $placement }}
  {{- $service := dict "key" "console" "name" "console" "options" $options "settings" $settings "files" dict "address" $settings.CONSOLE_ADDR "path" $own.path }}
  {{- $graceSeconds := add ($settings.TIDEMARK_PRESTOP_SECS | default 0) 18 }}
  {{- toJson (dict "name" $name "component" "console" "services" (list $service) "options" $options "serviceAccount" "default" "hasVolume" false "graceSeconds" $graceSeconds) }}
{{- end }}
