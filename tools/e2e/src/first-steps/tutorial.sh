# Replaces npm and npx of shell.sh for the tutorial, which sets up an application. Neither may reach a registry.
# STEPS_CHECKOUT is the repository, and STEPS_VITE the folder of the version of Vite that package.json names.
export npm_config_offline=true npm_config_audit=false npm_config_update_notifier=false

npm() {
  case $* in
    start) launch "$STEPS_LAUNCHER/script.mjs" start ;;
    'install --save-dev vite') command npm install --save-dev --ignore-scripts "$STEPS_VITE" ;;
    'init -y' | 'install '*.tgz) command npm "$@" ;;
    *) refuse "npm $*" ;;
  esac
}

npx() {
  case $* in
    'nx '*) nx_in_checkout "${@:2}" ;;
    vite) start_vite ;;
    *) refuse "npx $*" ;;
  esac
}

# With a cache of its own, so that it really builds.
nx_in_checkout() (
  cd "$STEPS_CHECKOUT"
  NX_CACHE_DIRECTORY=$STEPS_NOTES/nx/cache NX_WORKSPACE_DATA_DIRECTORY=$STEPS_NOTES/nx/data node_modules/.bin/nx "$@"
)

# Stands for another terminal, and returns when Vite is ready. The port is replaced like those of the page.
start_vite() {
  local printed=$STEPS_NOTES/vite
  : >"$printed"
  node_modules/.bin/vite --port 5173 --strictPort >>"$printed" 2>&1 </dev/null &
  until grep -q 'Local:' "$printed"; do
    kill -0 $! 2>/dev/null || refuse "a Vite that ended at its start: $(cat "$printed")"
    sleep 0.05
  done
  cat "$printed"
}
