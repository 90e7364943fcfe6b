{{/*
Fails an upgrade without a preset that would merge the release's pods into one, or switch its log to SQLite. Takes the
new `values` and `relay`, and `release`. Without a cluster, as in `helm template`, it finds nothing.
*/}}
{{- define "tidemark.refuseLostPreset" }}
  {{- /* Deployments are found by their labels, because the upgrade may have lost fullnameOverride too. */}}
  {{- range (lookup "apps/v1" "Deployment" .release.Namespace "").items }}
    {{- $labels := .metadata.labels | default dict }}
    {{- $isTidemark := eq (get $labels "app.kubernetes.io/name") "tidemark" }}
    {{- if and $isTidemark (eq (get $labels "app.kubernetes.io/instance") $.release.Name) }}
      {{- $env := dict }}
      {{- range .spec.template.spec.containers }}
        {{- if eq .name "relay" }}{{ range .env }}{{ $_ := set $env .name .value }}{{ end }}{{ end }}
      {{- end }}
      {{- $store := $env.RELAY_STORE | default $env.TIDEMARK_STORE }}
      {{- $losesLog := and (has $store (list "postgres" "dynamodb")) (eq $.relay.stores.RELAY_STORE "sqlite") }}
      {{- $losesPods := and (eq (get $labels "app.kubernetes.io/component") "fold-worker") $.values.singlePod }}
      {{- if or $losesLog $losesPods }}
        {{- $lines := list
          "preset: is not given, so this upgrade would switch to dev, with empty stores and no authentication."
          "Nothing was changed. Helm forgets --set, so add --reset-then-reuse-values, or complete your values file from:"
          (printf "  helm get values %s --namespace %s --output yaml" $.release.Name $.release.Namespace)
          "To switch on purpose, set preset to dev."
        }}
        {{- fail (printf "\n\n%s\n" (join "\n" $lines)) }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
