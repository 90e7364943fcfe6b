# The system of `npm run test:compose`, over compose.yaml: two replicas of each app on free ports, which share the
# backing parts and no file.
name: tidemark-test

services:
  relay:
    image: tidemark-test-relay
    deploy: { replicas: 2 }
    # A replica that is killed stays away: the other one has to do without it.
    restart: 'no'
    volumes: !reset []
    ports: !override ['127.0.0.1::8787']
    # Six of them start at once, and perhaps on a machine that is busy.
    healthcheck: &patient { start_period: 5m, timeout: 30s }
    environment: { RELAY_STORE: dynamodb, TIDEMARK_BROKER: nats }

  ingest:
    image: tidemark-test-ingest
    deploy: { replicas: 2 }
    restart: 'no'
    volumes: !override ['${TEST_TABLES:-./settings}:/settings:ro']
    ports: !override ['127.0.0.1::8788']
    healthcheck: *patient
    # A stand-in for DynamoDB on a machine that is busy with all of this is slower than DynamoDB.
    environment: { INGEST_DEDUPE: dynamodb, INGEST_DEDUPE_TIMEOUT_MS: '10000', TIDEMARK_BROKER: nats }

  fold-worker:
    image: tidemark-test-fold-worker
    deploy: { replicas: 2 }
    restart: 'no'
    volumes: !override ['${TEST_TABLES:-./settings}:/settings:ro']
    depends_on: !reset {}
    ports: !override ['127.0.0.1::8789']
    healthcheck: *patient
    environment: { FOLD_OP_STORE: dynamodb, FOLD_FEED: dynamodb-streams, FOLD_VIEWS: postgres, TIDEMARK_BROKER: nats }

  dynamodb:
    ports: ['127.0.0.1::8000']
    shm_size: 1gb

volumes:
  data: !reset null
