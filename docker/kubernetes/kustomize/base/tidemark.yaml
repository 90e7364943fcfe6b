# Made from the chart by `npm run kustomize`; a test compares them.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: tidemark-relay
  labels:
    app.kubernetes.io/name: tidemark
    app.kubernetes.io/instance: tidemark
    app.kubernetes.io/component: relay
    app.kubernetes.io/version: 0.16.0
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: tidemark
      app.kubernetes.io/instance: tidemark
      app.kubernetes.io/component: relay
  policyTypes:
    - Ingress
    - Egress
  ingress:
    - from:
        - podSelector: {}
      ports:
        - protocol: TCP
          port: relay
    - from:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: monitoring
      ports:
        - protocol: TCP
          port: relay-metrics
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
    - ports:
        - port: 5432
          protocol: TCP
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: tidemark-ingest
  labels:
    app.kubernetes.io/name: tidemark
    app.kubernetes.io/instance: tidemark
    app.kubernetes.io/component: ingest
    app.kubernetes.io/version: 0.16.0
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: tidemark
      app.kubernetes.io/instance: tidemark
      app.kubernetes.io/component: ingest
  policyTypes:
    - Ingress
    - Egress
  ingress:
    - from:
        - podSelector: {}
      ports:
        - protocol: TCP
          port: ingest
    - from:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: monitoring
      ports:
        - protocol: TCP
          port: ingest-metrics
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
    - ports:
        - port: 5432
          protocol: TCP
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: tidemark-fold-worker
  labels:
    app.kubernetes.io/name: tidemark
    app.kubernetes.io/instance: tidemark
    app.kubernetes.io/component: fold-worker
    app.kubernetes.io/version: 0.16.0
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: tidemark
      app.kubernetes.io/instance: tidemark
      app.kubernetes.io/component: fold-worker
  policyTypes:
    - Ingress
    - Egress
  ingress:
    - from:
        - podSelector: {}
      ports:
        - protocol: TCP
          port: fold-worker
    - from:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: monitoring
      ports:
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
    - ports:
        - port: 5432
          protocol: TCP
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: tidemark-relay
  labels:
    app.kubernetes.io/name: tidemark
    app.kubernetes.io/instance: tidemark
    app.kubernetes.io/component: relay
    app.kubernetes.io/version: 0.16.0
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: tidemark
      app.kubernetes.io/instance: tidemark
      app.kubernetes.io/component: relay
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: tidemark-ingest
  labels:
    app.kubernetes.io/name: tidemark
    app.kubernetes.io/instance: tidemark
    app.kubernetes.io/component: ingest
    app.kubernetes.io/version: 0.16.0
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: tidemark
      app.kubernetes.io/instance: tidemark
      app.kubernetes.io/component: ingest
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: tidemark-fold-worker
  labels:
    app.kubernetes.io/name: tidemark
    app.kubernetes.io/instance: tidemark
    app.kubernetes.io/component: fold-worker
    app.kubernetes.io/version: 0.16.0
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: tidemark
      app.kubernetes.io/instance: tidemark
      app.kubernetes.io/component: fold-worker
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tidemark-relay
  labels:
    app.kubernetes.io/name: tidemark
    app.kubernetes.io/instance: tidemark
    app.kubernetes.io/component: relay
    app.kubernetes.io/version: 0.16.0
automountServiceAccountToken: false
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tidemark-ingest
  labels:
    app.kubernetes.io/name: tidemark
    app.kubernetes.io/instance: tidemark
    app.kubernetes.io/component: ingest
    app.kubernetes.io/version: 0.16.0
automountServiceAccountToken: false
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tidemark-fold-worker
  labels:
    app.kubernetes.io/name: tidemark
    app.kubernetes.io/instance: tidemark
    app.kubernetes.io/component: fold-worker
    app.kubernetes.io/version: 0.16.0
automountServiceAccountToken: false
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
    app.kubernetes.io/component: relay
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
    app.kubernetes.io/component: ingest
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
    app.kubernetes.io/component: fold-worker
  ports:
    - name: http
      port: 8789
      targetPort: fold-worker
      appProtocol: http
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: tidemark-relay
  labels:
    app.kubernetes.io/name: tidemark
    app.kubernetes.io/instance: tidemark
    app.kubernetes.io/component: relay
    app.kubernetes.io/version: 0.16.0
spec:
  replicas: 2
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  selector:
    matchLabels:
      app.kubernetes.io/name: tidemark
      app.kubernetes.io/instance: tidemark
      app.kubernetes.io/component: relay
  template:
    metadata:
      labels:
        app.kubernetes.io/component: relay
        app.kubernetes.io/instance: tidemark
        app.kubernetes.io/name: tidemark
    spec:
      serviceAccountName: tidemark-relay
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
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          matchLabelKeys:
            - pod-template-hash
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: tidemark
              app.kubernetes.io/instance: tidemark
              app.kubernetes.io/component: relay
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          matchLabelKeys:
            - pod-template-hash
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: tidemark
              app.kubernetes.io/instance: tidemark
              app.kubernetes.io/component: relay
      containers:
        - name: relay
          image: tidemark-relay:0.16.0
          imagePullPolicy: IfNotPresent
          env:
            - name: RELAY_ADDR
              value: 0.0.0.0:8787
            - name: RELAY_PG_POOL_MAX
              value: "8"
            - name: TIDEMARK_AUTH
              value: tokens
            - name: TIDEMARK_DRAIN_SECS
              value: "20"
            - name: TIDEMARK_METRICS_ADDR
              value: 0.0.0.0:9787
            - name: TIDEMARK_PRESTOP_SECS
              value: "5"
            - name: TIDEMARK_STORE
              value: postgres
            - name: TIDEMARK_STORE_GRACE_SECS
              value: "60"
            - name: DATABASE_URL_FILE
              value: /etc/tidemark/DATABASE_URL
            - name: TIDEMARK_TOKENS_FILE
              value: /etc/tidemark/TIDEMARK_TOKENS_FILE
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
            - mountPath: /etc/tidemark
              name: files
              readOnly: true
      volumes:
        - name: files
          projected:
            defaultMode: 288
            sources:
              - secret:
                  items:
                    - key: DATABASE_URL
                      path: DATABASE_URL
                  name: tidemark
              - secret:
                  items:
                    - key: TIDEMARK_TOKENS_FILE
                      path: TIDEMARK_TOKENS_FILE
                  name: tidemark
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: tidemark-ingest
  labels:
    app.kubernetes.io/name: tidemark
    app.kubernetes.io/instance: tidemark
    app.kubernetes.io/component: ingest
    app.kubernetes.io/version: 0.16.0
spec:
  replicas: 2
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  selector:
    matchLabels:
      app.kubernetes.io/name: tidemark
      app.kubernetes.io/instance: tidemark
      app.kubernetes.io/component: ingest
  template:
    metadata:
      labels:
        app.kubernetes.io/component: ingest
        app.kubernetes.io/instance: tidemark
        app.kubernetes.io/name: tidemark
    spec:
      serviceAccountName: tidemark-ingest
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
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          matchLabelKeys:
            - pod-template-hash
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: tidemark
              app.kubernetes.io/instance: tidemark
              app.kubernetes.io/component: ingest
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          matchLabelKeys:
            - pod-template-hash
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: tidemark
              app.kubernetes.io/instance: tidemark
              app.kubernetes.io/component: ingest
      containers:
        - name: ingest
          image: tidemark-ingest:0.16.0
          imagePullPolicy: IfNotPresent
          env:
            - name: INGEST_ADDR
              value: 0.0.0.0:8788
            - name: TIDEMARK_AUTH
              value: tokens
            - name: TIDEMARK_DRAIN_SECS
              value: "20"
            - name: TIDEMARK_METRICS_ADDR
              value: 0.0.0.0:9788
            - name: TIDEMARK_PRESTOP_SECS
              value: "5"
            - name: TIDEMARK_STORE
              value: postgres
            - name: TIDEMARK_STORE_GRACE_SECS
              value: "60"
            - name: DATABASE_URL_FILE
              value: /etc/tidemark/DATABASE_URL
            - name: TIDEMARK_TOKENS_FILE
              value: /etc/tidemark/TIDEMARK_TOKENS_FILE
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
            - mountPath: /etc/tidemark
              name: files
              readOnly: true
      volumes:
        - name: files
          projected:
            defaultMode: 288
            sources:
              - secret:
                  items:
                    - key: DATABASE_URL
                      path: DATABASE_URL
                  name: tidemark
              - secret:
                  items:
                    - key: TIDEMARK_TOKENS_FILE
                      path: TIDEMARK_TOKENS_FILE
                  name: tidemark
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: tidemark-fold-worker
  labels:
    app.kubernetes.io/name: tidemark
    app.kubernetes.io/instance: tidemark
    app.kubernetes.io/component: fold-worker
    app.kubernetes.io/version: 0.16.0
spec:
  replicas: 2
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  progressDeadlineSeconds: 604800
  selector:
    matchLabels:
      app.kubernetes.io/name: tidemark
      app.kubernetes.io/instance: tidemark
      app.kubernetes.io/component: fold-worker
  template:
    metadata:
      labels:
        app.kubernetes.io/component: fold-worker
        app.kubernetes.io/instance: tidemark
        app.kubernetes.io/name: tidemark
    spec:
      serviceAccountName: tidemark-fold-worker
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
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          matchLabelKeys:
            - pod-template-hash
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: tidemark
              app.kubernetes.io/instance: tidemark
              app.kubernetes.io/component: fold-worker
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          matchLabelKeys:
            - pod-template-hash
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: tidemark
              app.kubernetes.io/instance: tidemark
              app.kubernetes.io/component: fold-worker
      containers:
        - name: fold-worker
          image: tidemark-fold-worker:0.16.0
          imagePullPolicy: IfNotPresent
          env:
            - name: FOLD_ADDR
              value: 0.0.0.0:8789
            - name: FOLD_PG_POOL_MAX
              value: "6"
            - name: TIDEMARK_AUTH
              value: tokens
            - name: TIDEMARK_DRAIN_SECS
              value: "20"
            - name: TIDEMARK_METRICS_ADDR
              value: 0.0.0.0:9789
            - name: TIDEMARK_PRESTOP_SECS
              value: "5"
            - name: TIDEMARK_STORE
              value: postgres
            - name: TIDEMARK_STORE_GRACE_SECS
              value: "60"
            - name: DATABASE_URL_FILE
              value: /etc/tidemark/DATABASE_URL
            - name: TIDEMARK_TOKENS_FILE
              value: /etc/tidemark/TIDEMARK_TOKENS_FILE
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
            - mountPath: /etc/tidemark
              name: files
              readOnly: true
      volumes:
        - name: files
          projected:
            defaultMode: 288
            sources:
              - secret:
                  items:
                    - key: DATABASE_URL
                      path: DATABASE_URL
                  name: tidemark
              - secret:
                  items:
                    - key: TIDEMARK_TOKENS_FILE
                      path: TIDEMARK_TOKENS_FILE
                  name: tidemark
