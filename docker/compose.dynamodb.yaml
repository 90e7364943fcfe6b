# The services on DynamoDB Local and NATS, for trials and integration tests.
#   docker compose -f docker/compose.dynamodb.yaml up --build --wait
# Both servers keep their data in memory, so stop and start all containers together.
name: tidemark-dynamodb

x-app: &app
  restart: 'no'
  volumes: [{ type: tmpfs, target: /data }]
  depends_on:
    tables: { condition: service_completed_successfully }
    nats: { condition: service_healthy }

services:
  relay:
    <<: *app
    extends: { file: compose.yaml, service: relay }
    environment: { RELAY_STORE: dynamodb, TIDEMARK_BROKER: nats }

  ingest:
    <<: *app
    extends: { file: compose.yaml, service: ingest }
    # The emulator is slower than DynamoDB.
    environment: { INGEST_DEDUPE: dynamodb, INGEST_DEDUPE_TIMEOUT_MS: '10000', TIDEMARK_BROKER: nats }

  fold-worker:
    <<: *app
    extends: { file: compose.yaml, service: fold-worker }
    environment: { FOLD_OP_STORE: dynamodb, FOLD_FEED: dynamodb-streams, FOLD_VIEWS: dynamodb, TIDEMARK_BROKER: nats }

  # Creates the DynamoDB tables and exits. The services never create them.
  tables:
    image: tidemark-relay
    pull_policy: never
    command: [tidemark, tables, --endpoint, 'http://dynamodb:8000']
    read_only: true
    cap_drop: [ALL]
    security_opt: ['no-new-privileges:true']
    healthcheck: { test: [NONE] }
    depends_on: { dynamodb: { condition: service_healthy } }

  dynamodb:
    extends: { file: compose.yaml, service: dynamodb }
    restart: 'no'

  nats:
    extends: { file: compose.yaml, service: nats }
    restart: 'no'
    volumes: [{ type: tmpfs, target: /data }]
