# Made from the chart by `npm run kustomize`; a test compares them.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: tidemark
  labels:
    app.kubernetes.io/name: tidemark
    app.kubernetes.io/instance: tidemark
    app.kubernetes.io/component: all
    app.kubernetes.io/version: 0.16.0
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: tidemark
      app.kubernetes.io/instance: tidemark
      app.kubernetes.io/component: all
  policyTypes:
    - Ingress
    - Egress
  ingress:
    - from:
        - podSelector: {}
      ports:
        - protocol: TCP
          port: relay
        - protocol: TCP
          port: ingest
        - protocol: TCP
          port: fold-worker
    - from:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: monitoring
      ports:
        - protocol: TCP
          port: relay-metrics
        - protocol: TCP
          port: ingest-metrics
        - protocol: TCP
          port: fold-metrics
  egress:
    - ports:
        - port: 53
          protocol: UDP
        - port: 53
          protocol: TCP
        - port: 5353
          protocol: UDP
        - port: 5353
          protocol: TCP
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tidemark
  labels:
    app.kubernetes.io/name: tidemark
    app.kubernetes.io/instance: tidemark
    app.kubernetes.io/component: all
    app.kubernetes.io/version: 0.16.0
automountServiceAccountToken: false
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: tidemark
  labels:
    app.kubernetes.io/name: tidemark
    app.kubernetes.io/instance: tidemark
    app.kubernetes.io/component: all
    app.kubernetes.io/version: 0.16.0
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  accessModes:
    - ReadWriteOnce
  resources:
    requests:
      storage: 10Gi
---
apiVersion: v1
kind: Service
metadata:
  name: tidemark-relay
  labels:
    app.kubernetes.io/name: tidemark
    app.kubernetes.io/instance: tidemark
    app.kubernetes.io/component: relay
    app.kubernetes.io/version: 0.16.0
spec:
  selector:
    app.kubernetes.io/name: tidemark
    app.kubernetes.io/instance: tidemark
    app.kubernetes.io/component: all
  ports:
    - name: http
      port: 8787
      targetPort: relay
      appProtocol: http
---
apiVersion: v1
kind: Service
metadata:
  name: tidemark-ingest
  labels:
    app.kubernetes.io/name: tidemark
    app.kubernetes.io/instance: tidemark
    app.kubernetes.io/component: ingest
    app.kubernetes.io/version: 0.16.0
spec:
  selector:
    app.kubernetes.io/name: tidemark
    app.kubernetes.io/instance: tidemark
    app.kubernetes.io/component: all
  ports:
    - name: http
      port: 8788
      targetPort: ingest
      appProtocol: http
---
apiVersion: v1
kind: Service
metadata:
  name: tidemark-fold-worker
  labels:
    app.kubernetes.io/name: tidemark
    app.kubernetes.io/instance: tidemark
    app.kubernetes.io/component: fold-worker
    app.kubernetes.io/version: 0.16.0
spec:
  selector:
    app.kubernetes.io/name: tidemark
    app.kubernetes.io/instance: tidemark
    app.kubernetes.io/component: all
  ports:
    - name: http
      port: 8789
      targetPort: fold-worker
      appProtocol: http
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: tidemark
  labels:
    app.kubernetes.io/name: tidemark
    app.kubernetes.io/instance: tidemark
    app.kubernetes.io/component: all
    app.kubernetes.io/version: 0.16.0
spec:
  replicas: 1
  strategy:
    type: Recreate
  selector:
    matchLabels:
      app.kubernetes.io/name: tidemark
      app.kubernetes.io/instance: tidemark
      app.kubernetes.io/component: all
  template:
    metadata:
      labels:
        app.kubernetes.io/component: all
        app.kubernetes.io/instance: tidemark
        app.kubernetes.io/name: tidemark
    spec:
      serviceAccountName: tidemark
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 28
      securityContext:
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 1000
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: relay
          image: tidemark-relay:0.16.0
          imagePullPolicy: IfNotPresent
          env:
            - name: RELAY_ADDR
              value: 0.0.0.0:8787
            - name: TIDEMARK_AUTH
              value: none
            - name: TIDEMARK_DRAIN_SECS
              value: "20"
            - name: TIDEMARK_METRICS_ADDR
              value: 0.0.0.0:9787
            - name: TIDEMARK_PRESTOP_SECS
              value: "5"
            - name: TIDEMARK_STORE_GRACE_SECS
              value: "60"
          ports:
            - name: relay
              containerPort: 8787
            - name: relay-metrics
              containerPort: 9787
          startupProbe:
            httpGet:
              path: /livez
              port: relay
            periodSeconds: 1
            timeoutSeconds: 5
            failureThreshold: 120
          livenessProbe:
            httpGet:
              path: /livez
              port: relay
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            httpGet:
              path: /readyz
              port: relay
            periodSeconds: 2
            timeoutSeconds: 3
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop:
                - ALL
          resources:
            limits:
              memory: 1536Mi
            requests:
              cpu: 50m
              memory: 192Mi
          volumeMounts:
            - mountPath: /data
              name: data
        - name: ingest
          image: tidemark-ingest:0.16.0
          imagePullPolicy: IfNotPresent
          env:
            - name: INGEST_ADDR
              value: 0.0.0.0:8788
            - name: TIDEMARK_AUTH
              value: none
            - name: TIDEMARK_DRAIN_SECS
              value: "20"
            - name: TIDEMARK_METRICS_ADDR
              value: 0.0.0.0:9788
            - name: TIDEMARK_PRESTOP_SECS
              value: "5"
            - name: TIDEMARK_STORE_GRACE_SECS
              value: "60"
          ports:
            - name: ingest
              containerPort: 8788
            - name: ingest-metrics
              containerPort: 9788
          startupProbe:
            httpGet:
              path: /livez
              port: ingest
            periodSeconds: 1
            timeoutSeconds: 5
            failureThreshold: 120
          livenessProbe:
            httpGet:
              path: /livez
              port: ingest
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            httpGet:
              path: /readyz
              port: ingest
            periodSeconds: 2
            timeoutSeconds: 3
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop:
                - ALL
          resources:
            limits:
              memory: 1536Mi
            requests:
              cpu: 50m
              memory: 192Mi
          volumeMounts:
            - mountPath: /data
              name: data
        - name: fold-worker
          image: tidemark-fold-worker:0.16.0
          imagePullPolicy: IfNotPresent
          env:
            - name: FOLD_ADDR
              value: 0.0.0.0:8789
            - name: TIDEMARK_AUTH
              value: none
            - name: TIDEMARK_DRAIN_SECS
              value: "20"
            - name: TIDEMARK_METRICS_ADDR
              value: 0.0.0.0:9789
            - name: TIDEMARK_PRESTOP_SECS
              value: "5"
            - name: TIDEMARK_STORE_GRACE_SECS
              value: "60"
          ports:
            - name: fold-worker
              containerPort: 8789
            - name: fold-metrics
              containerPort: 9789
          startupProbe:
            httpGet:
              path: /livez
              port: fold-worker
            periodSeconds: 1
            timeoutSeconds: 5
            failureThreshold: 120
          livenessProbe:
            httpGet:
              path: /livez
              port: fold-worker
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            httpGet:
              path: /readyz
              port: fold-worker
            periodSeconds: 2
            timeoutSeconds: 3
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop:
                - ALL
          resources:
            limits:
              memory: 1536Mi
            requests:
              cpu: 50m
              memory: 192Mi
          volumeMounts:
            - mountPath: /data
              name: data
      volumes:
        - name: data
          persistentVolumeClaim:
            claimName: tidemark
