# Read by the shell that runs a block of a guide; see src/guide.ts. It points the guide's commands at the test's engine
# and cluster.
set -Eeo pipefail
trap 'echo "exit code $? of: $BASH_COMMAND" >&2' ERR
# Each job gets a process group, so that a port-forward in the background ends with the block.
set -m
trap 'for job in $(jobs -p); do kill -- "-$job" 2>/dev/null || true; done' EXIT
guide_folder=$(dirname "${BASH_SOURCE[0]}")

# Removes the tags that `up --build` is about to replace, so that it cannot depend on an earlier command's images.
remove_tags() {
  local tag
  for tag in tidemark-{relay,ingest,fold-worker}:latest; do
    if [[ -n $(command docker images --quiet "$tag") ]]; then command docker image rm --force "$tag" >&2; fi
  done
}

docker() {
  if [[ $* == compose*' up --build'* ]]; then remove_tags; fi
  # An engine that the test started has no bridge, so its builds use the network of the host.
  if [[ $GUIDE_HOST_NETWORK != true ]]; then
    command docker "$@"
  elif [[ $1 == build ]]; then
    command docker build --network host "${@:2}"
  else
    # docker compose -f FILE ...
    command docker "${@:1:3}" -f "$guide_folder/compose.host-network.yaml" "${@:4}"
  fi
}

kind() { [[ "$1 $2" == 'load docker-image' ]] && sh -c "${GUIDE_LOAD_IMAGE:-true} \"\$1\"" sh "$3"; }

kubectl() { command kubectl --namespace "$HELM_NAMESPACE" "$@"; }

helm() { command "$GUIDE_HELM" "$@"; }
