# Values of the Helm chart for Kubernetes with Postgres. docs/operating/deploy.md has the steps.
preset: postgres
image:
  registry: registry.example/team # change: where you have pushed the images

# If Node does not trust the database's certificate, put its CA into the ConfigMap postgres-ca, and uncomment this.
# files:
#   RELAY_PG_CA_FILE: { configMap: postgres-ca, key: ca.pem }
#   INGEST_PG_CA_FILE: { configMap: postgres-ca, key: ca.pem }
#   FOLD_PG_CA_FILE: { configMap: postgres-ca, key: ca.pem }

hosts: # change: a host name for each service
  ingest: ingest.example.com
  relay: relay.example.com
  foldWorker: fold.example.com
ingress:
  enabled: true
  className: nginx # change: the class of your ingress controller
  tlsSecret: tidemark-tls
networkPolicy:
  databasePort: 5432 # change: the port in DATABASE_URL
  clients: # change: the namespace of your ingress controller
    - namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: ingress-nginx } }

# This needs the Prometheus operator. Without it, delete the block.
monitoring:
  podMonitor: true
  alerts: true
  dashboards: true
  labels: { release: kube-prometheus-stack } # change: the labels by which your Prometheus selects monitors and rules
  runbooks: https://git.example.com/tidemark/docs/operating/alerts.md # change: where your team reads that page
