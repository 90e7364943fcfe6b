# One Postgres on a volume, and how the services find it.
apiVersion: v1
kind: Secret
metadata: { name: tidemark }
stringData:
  # With the token of src/client.ts.
  TIDEMARK_TOKENS_FILE: |
    {"tokens": [{"name": "test", "hash": "sha256:6988e6ce9ef3e5e43f09de1af9500211d99c725d8fafe95c12fc178c2b9eff79", "grants": [{"actions": ["read", "write", "observe"], "streams": "*"}]}]}
  DATABASE_URL: postgres://tidemark:tidemark@postgres:5432/tidemark
---
apiVersion: v1
kind: Service
metadata: { name: postgres }
spec:
  selector: { app: postgres }
  ports: [{ port: 5432 }]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: postgres }
spec:
  serviceName: postgres
  selector: { matchLabels: { app: postgres } }
  template:
    metadata: { labels: { app: postgres } }
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        runAsGroup: 999
        fsGroup: 999
        # Postgres does not start when its folder is open to the group.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: postgres
          image: postgres:16.16
          env:
            - { name: POSTGRES_USER, value: tidemark }
            - { name: POSTGRES_PASSWORD, value: tidemark }
            - { name: POSTGRES_DB, value: tidemark }
            - { name: PGDATA, value: /data/pg }
          readinessProbe:
            exec: { command: [pg_isready, --host=127.0.0.1, --username=tidemark, --dbname=tidemark] }
            periodSeconds: 2
            timeoutSeconds: 5
          securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
          resources: { requests: { cpu: 200m, memory: 128Mi } }
          volumeMounts: [{ name: data, mountPath: /data }]
  volumeClaimTemplates:
    - metadata: { name: data }
      spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 2Gi } } }
