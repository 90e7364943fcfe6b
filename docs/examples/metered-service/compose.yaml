# Tidemark for one run of the tests. Docker chooses the ports, on loopback only.
x-service: &service
  pull_policy: never
  volumes: ['data:/data', './tables:/tables:ro']
  environment:
    TIDEMARK_AUTH: none
    TIDEMARK_TABLES_DIR: /tables
    RELAY_ADDR: 0.0.0.0:8787
    INGEST_ADDR: 0.0.0.0:8788
    FOLD_ADDR: 0.0.0.0:8789
  # The image's own check, but more often.
  healthcheck: { test: [CMD, node, healthcheck.mjs], interval: 2s, start_period: 60s }

services:
  relay:
    <<: *service
    image: tidemark-relay
    ports: ['127.0.0.1::8787']

  ingest:
    <<: *service
    image: tidemark-ingest
    ports: ['127.0.0.1::8788']

  fold-worker:
    <<: *service
    image: tidemark-fold-worker
    ports: ['127.0.0.1::8789']
    depends_on: { relay: { condition: service_healthy } }

volumes:
  data:
