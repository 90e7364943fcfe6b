#!/usr/bin/env bash
# Installs or upgrades the release tidemark with ./values.yaml and every file in ./tables. Further arguments go to Helm.
set -euo pipefail
names=$(cd tables && find * -name '*.json')
files=()
for name in $names; do
  files+=(--set-file "tenants.${name%.json}\\.json=tables/$name")
done
helm upgrade --install tidemark docker/kubernetes/chart --values values.yaml "${files[@]}" --wait "$@"
