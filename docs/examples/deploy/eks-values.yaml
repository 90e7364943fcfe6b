# Values of the Helm chart for EKS with DynamoDB and the NATS of nats.yaml. docs/operating/deploy.md has the steps.
preset: aws
image:
  registry: 111122223333.dkr.ecr.eu-central-1.amazonaws.com # change: your account and region
settings:
  AWS_REGION: eu-central-1 # change: the region of the DynamoDB tables
  NATS_URL: tls://nats:4222
  TIDEMARK_NATS_REPLICAS: 3
  TIDEMARK_NATS_USER: tidemark
  TIDEMARK_PRESTOP_SECS: 30 # the load balancer keeps calling a pod for a while after it was told to stop
files:
  TIDEMARK_NATS_PASSWORD_FILE: { secret: nats, key: password }
  TIDEMARK_NATS_CA_FILE: { secret: nats, key: tls.crt }

# change: your account, in all three roles
relay:
  serviceAccount: { annotations: { eks.amazonaws.com/role-arn: 'arn:aws:iam::111122223333:role/tidemark-relay' } }
ingest:
  serviceAccount: { annotations: { eks.amazonaws.com/role-arn: 'arn:aws:iam::111122223333:role/tidemark-ingest' } }
foldWorker:
  serviceAccount: { annotations: { eks.amazonaws.com/role-arn: 'arn:aws:iam::111122223333:role/tidemark-fold-worker' } }

hosts: # change: a host name for each service
  ingest: ingest.example.com
  relay: relay.example.com
  foldWorker: fold.example.com
ingress:
  enabled: true
  className: alb
  annotations:
    alb.ingress.kubernetes.io/group.name: tidemark
    alb.ingress.kubernetes.io/scheme: internal # change: internet-facing, for callers outside the VPC
    alb.ingress.kubernetes.io/target-type: ip
    alb.ingress.kubernetes.io/healthcheck-path: /readyz
    alb.ingress.kubernetes.io/load-balancer-attributes: idle_timeout.timeout_seconds=300
    alb.ingress.kubernetes.io/listen-ports: '[{"HTTPS":443}]'
    # change: a certificate for the three host names
    alb.ingress.kubernetes.io/certificate-arn: arn:aws:acm:eu-central-1:111122223333:certificate/ID
networkPolicy:
  clients: # change: the subnets of the load balancer
    - ipBlock: { cidr: 10.0.0.0/20 }

# This needs the Prometheus operator. Without it, delete the block.
monitoring:
  podMonitor: true
  alerts: true
  dashboards: true
  labels: { release: kube-prometheus-stack } # change: the labels by which your Prometheus selects monitors and rules
  runbooks: https://git.example.com/tidemark/docs/operating/alerts.md # change: where your team reads that page
