# Everything in one Postgres: two replicas of each app, which share nothing else.
#   docker compose -f docker/compose.postgres.yaml up --build --wait
# For a server of your own, set DATABASE_URL and remove the service postgres: docs/operating/postgres.md
name: tidemark-postgres

x-app: &app
  user: node
  read_only: true
  cap_drop: [ALL]
  security_opt: ['no-new-privileges:true']
  restart: unless-stopped
  stop_grace_period: 30s
  deploy: { replicas: 2 }
  # An app would wait for the database, and warn meanwhile.
  depends_on: { postgres: { condition: service_healthy } }
  healthcheck:
    test: [CMD, node, healthcheck.mjs]
    interval: 5s
    timeout: 5s
    retries: 6
    start_period: 30s

# With TIDEMARK_AUTH=none anyone who can reach a port has full access: the ports are published on loopback only.
x-environment: &environment
  TIDEMARK_AUTH: none
  TIDEMARK_STORE: postgres
  DATABASE_URL: postgres://tidemark:tidemark@postgres:5432/tidemark

services:
  relay:
    <<: *app
    build: { context: .., dockerfile: docker/Dockerfile, args: { APP: relay } }
    image: tidemark-relay
    ports: ['127.0.0.1:8770-8771:8787']
    environment: { <<: *environment, RELAY_ADDR: 0.0.0.0:8787 }

  ingest:
    <<: *app
    build: { context: .., dockerfile: docker/Dockerfile, args: { APP: ingest } }
    image: tidemark-ingest
    ports: ['127.0.0.1:8780-8781:8788']
    volumes: ['./settings:/settings:ro']
    environment: { <<: *environment, INGEST_ADDR: 0.0.0.0:8788, TIDEMARK_TABLES_DIR: /settings }

  fold-worker:
    <<: *app
    build: { context: .., dockerfile: docker/Dockerfile, args: { APP: fold-worker } }
    image: tidemark-fold-worker
    ports: ['127.0.0.1:8790-8791:8789']
    volumes: ['./settings:/settings:ro']
    environment: { <<: *environment, FOLD_ADDR: 0.0.0.0:8789, TIDEMARK_TABLES_DIR: /settings }

  postgres:
    extends: { file: compose.yaml, service: postgres }

volumes:
  postgres:
