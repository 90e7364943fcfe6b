# DynamoDB Local, and a NATS cluster of three.
apiVersion: v1
kind: Service
metadata: { name: dynamodb }
spec:
  selector: { app: dynamodb }
  ports: [{ port: 8000 }]
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: dynamodb }
spec:
  selector: { matchLabels: { app: dynamodb } }
  template:
    metadata: { labels: { app: dynamodb } }
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        { runAsNonRoot: true, runAsUser: 1000, runAsGroup: 1000, seccompProfile: { type: RuntimeDefault } }
      containers:
        - name: dynamodb
          image: amazon/dynamodb-local:3.3.1
          imagePullPolicy: IfNotPresent
          args: [-jar, DynamoDBLocal.jar, -sharedDb, -inMemory]
          env: [{ name: DDB_LOCAL_TELEMETRY, value: '0' }]
          readinessProbe: { tcpSocket: { port: 8000 }, periodSeconds: 2 }
          securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
          resources: { requests: { cpu: 200m, memory: 256Mi } }
          volumeMounts: [{ name: memory, mountPath: /dev/shm }]
      volumes: [{ name: memory, emptyDir: { medium: Memory, sizeLimit: 1Gi } }]
---
apiVersion: v1
kind: ConfigMap
metadata: { name: nats }
data:
  nats.conf: |
    server_name: $POD_NAME
    listen: "0.0.0.0:4222"
    http: "0.0.0.0:8222"
    jetstream { store_dir: "/data/jetstream", max_memory_store: 64MB, max_file_store: 4GB }
    cluster {
      name: nats, listen: "0.0.0.0:6222"
      routes: ["nats://nats-0.nats:6222", "nats://nats-1.nats:6222", "nats://nats-2.nats:6222"]
    }
---
apiVersion: v1
kind: Service
metadata: { name: nats }
spec:
  clusterIP: None
  # The servers look for each other before one of them is ready.
  publishNotReadyAddresses: true
  selector: { app: nats }
  ports: [{ port: 4222 }]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: nats }
spec:
  serviceName: nats
  replicas: 3
  podManagementPolicy: Parallel
  selector: { matchLabels: { app: nats } }
  template:
    metadata: { labels: { app: nats } }
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: nats
          image: nats:2.15.1-alpine
          command: [nats-server, --config, /etc/nats/nats.conf]
          env: [{ name: POD_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }]
          readinessProbe: { httpGet: { path: /healthz, port: 8222 }, periodSeconds: 2 }
          securityContext:
            { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }
          resources: { requests: { cpu: 20m, memory: 64Mi } }
          volumeMounts: [{ name: data, mountPath: /data }, { name: settings, mountPath: /etc/nats }]
      volumes: [{ name: settings, configMap: { name: nats } }]
  volumeClaimTemplates:
    - metadata: { name: data }
      spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 2Gi } } }
