# Over docker/compose.yaml, for an engine that the test started: it has no bridge through which a build could download.
services:
  relay: &host-network
    build: { network: host }
  ingest: *host-network
  fold-worker: *host-network
