# The checks beyond the gate, one job for each step: on a tag the release list, and otherwise all of them. Then the
# files of a release become artifacts of the run. Nothing is published.
# A tag must be `v` and the version. Here a step that skips tests passes, and the sample data is always missing.
# docs/internals/testing.md says when each step is needed.
name: Release

on:
  schedule:
    - cron: '17 3 * * 1'
  push:
    tags: ['v*']
  workflow_dispatch:

permissions:
  contents: read

jobs:
  plan:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    outputs:
      steps: ${{ steps.list.outputs.steps }}
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - id: list
        run: |
          names=()
          if [ "$GITHUB_REF_TYPE" = tag ]; then
            # The jobs at the end of this file build the packages.
            list=$(npm run --silent release -- --list)
            mapfile -t names < <(grep -vx packages <<<"$list")
          fi
          steps=$(npm run --silent test:release -- --matrix "${names[@]}")
          echo "steps=$steps" >>"$GITHUB_OUTPUT"

  debian:
    needs: plan
    strategy:
      fail-fast: false
      matrix:
        step: ${{ fromJSON(needs.plan.outputs.steps).debian }}
    runs-on: ubuntu-24.04
    timeout-minutes: 250
    container:
      image: node:26.15.1-bookworm
      # Tests attach strace to servers, and mount small disks to fill them.
      options: --init --privileged --shm-size 1g
    env:
      STEP: ${{ matrix.step }}
    steps:
      - uses: actions/checkout@v4
        with:
          # The tests build the released commits.
          fetch-depth: 0
      - uses: ./.github/actions/prepare
      - run: npm run test:release -- "$STEP"
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs-${{ github.job }}-${{ strategy.job-index }}
          path: dist/release-logs

  docker:
    needs: plan
    strategy:
      fail-fast: false
      matrix:
        step: ${{ fromJSON(needs.plan.outputs.steps).docker }}
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    env:
      STEP: ${{ matrix.step }}
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - if: startsWith(matrix.step, 'kubernetes/')
        uses: azure/setup-helm@v4
        with:
          version: v4.2.0
      - if: startsWith(matrix.step, 'kubernetes/')
        uses: helm/kind-action@v1
        with:
          cluster_name: kind
      - run: KUBECONFIG="$HOME/.kube/config" npm run test:release -- "$STEP" --load-image 'kind load docker-image'
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs-${{ github.job }}-${{ strategy.job-index }}
          path: dist/release-logs

  version:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      version: ${{ steps.read.outputs.version }}
    steps:
      - uses: actions/checkout@v4
      - id: read
        run: |
          version=$(jq --raw-output .version package.json)
          if [ "$GITHUB_REF_TYPE" = tag ] && [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "::error::the tag is $GITHUB_REF_NAME, but package.json has the version $version"
            exit 1
          fi
          echo "version=$version" >>"$GITHUB_OUTPUT"

  packages:
    needs: [debian, docker, version]
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - run: npm ci --ignore-scripts --no-audit --no-fund
      - run: npm pack
      - run: npx nx build client
      - uses: actions/upload-artifact@v4
        with:
          name: package
          path: tidemark-${{ needs.version.outputs.version }}.tgz
          if-no-files-found: error
      - uses: actions/upload-artifact@v4
        with:
          name: client
          path: dist/libs/client/tidemark-client-${{ needs.version.outputs.version }}.tgz
          if-no-files-found: error

  images:
    needs: [debian, docker, version]
    strategy:
      matrix:
        app: [relay, ingest, fold-worker, console]
        # The Dockerfile runs no program of the target platform, so it needs no emulator.
        arch: [amd64, arm64]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    env:
      APP: ${{ matrix.app }}
      ARCH: ${{ matrix.arch }}
      VERSION: ${{ needs.version.outputs.version }}
    steps:
      - uses: actions/checkout@v4
      - name: Build the image, for docker load, and its bill of materials
        shell: bash
        run: |
          options=(--file docker/Dockerfile --platform "linux/$ARCH" --build-arg "APP=$APP")
          docker build "${options[@]}" --build-arg "REVISION=$GITHUB_SHA" --tag "tidemark-$APP:$VERSION" .
          docker build "${options[@]}" --target sbom --output "$RUNNER_TEMP/image" .
          docker save "tidemark-$APP:$VERSION" | gzip >"$RUNNER_TEMP/image/tidemark-$APP-$VERSION-$ARCH.tar.gz"
      - uses: actions/upload-artifact@v4
        with:
          name: image-${{ matrix.app }}-${{ matrix.arch }}
          path: ${{ runner.temp }}/image
          if-no-files-found: error

  chart:
    needs: [debian, docker, version]
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v4
      - uses: azure/setup-helm@v4
        with:
          version: v4.2.0
      - run: helm package docker/kubernetes/chart --destination dist/chart
      - uses: actions/upload-artifact@v4
        with:
          name: chart
          path: dist/chart/tidemark-${{ needs.version.outputs.version }}.tgz
          if-no-files-found: error
