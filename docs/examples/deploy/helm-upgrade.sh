#!/usr/bin/env bash
# Installs or upgrades the release tidemark with ./values.yaml and every file in ./tables, and returns when the pods
# that it replaces are gone. Further arguments go to Helm.
set -euo pipefail
names=$(cd tables && find * -name '*.json')
files=()
for name in $names; do
  files+=(--set-file "tenants.${name%.json}\\.json=tables/$name")
done
helm upgrade --install tidemark docker/kubernetes/chart --values values.yaml "${files[@]}" --wait "$@"

# kubectl must use the same cluster and namespace as Helm.
kubectl=(kubectl --namespace="${HELM_NAMESPACE:-}" --context="${HELM_KUBECONTEXT:-}")
while (($#)); do
  case $1 in
    -n | --namespace | --kubeconfig | --kube-context) kubectl+=("${1/#--kube-/--}" "$2") ;;
    -n* | --namespace=* | --kubeconfig=* | --kube-context=*) kubectl+=("${1/#--kube-/--}") ;;
  esac
  shift
done

# Helm waits only for the new pods. An old pod keeps working with its old files until it has stopped.
trap 'echo "The release is upgraded, but old pods may still run. Wait until they are gone." >&2' ERR
release=app.kubernetes.io/instance=tidemark
"${kubectl[@]}" rollout status deployment --selector $release --timeout 5m
stopping=$("${kubectl[@]}" get pods --selector $release \
  --output 'jsonpath={.items[?(@.metadata.deletionTimestamp)].metadata.name}')
if [[ -n $stopping ]]; then
  "${kubectl[@]}" wait --for delete --timeout 5m pod $stopping
fi
