# Over the files of `npm run test:compose -- --release COMMIT`: the replicas that run the release, which start first.
services:
  relay: { image: 'tidemark-test-relay:released', deploy: { replicas: 1 } }
  ingest: { image: 'tidemark-test-ingest:released', deploy: { replicas: 1 } }
  fold-worker: { image: 'tidemark-test-fold-worker:released', deploy: { replicas: 1 } }
