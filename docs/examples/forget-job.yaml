# Erases people from a table, as in docs/operating/retention.md. Create it in the namespace of a release named tidemark:
#
#   kubectl create secret generic forget-ids --from-file ids.csv
#   kubectl create --filename forget-job.yaml
#
# Run it with --dry-run in place of --yes first, and read its log. Delete the Secret afterwards.
# After a restore, use `command: [tidemark, forget, --again]`, and leave out the volume `ids` and its mount.
apiVersion: batch/v1
kind: Job
metadata:
  generateName: forget-
spec:
  # A refusal needs a person. After a crash, create the Job again.
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      # On EKS, name an existing account whose role has s3:GetObject, s3:PutObject and s3:ListBucket on the bucket.
      serviceAccountName: default
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext: { runAsNonRoot: true, runAsUser: 1000, seccompProfile: { type: RuntimeDefault } }
      volumes:
        - { name: ids, secret: { secretName: forget-ids } }
        # The ConfigMap of files.FOLD_REDUCERS. Without a module, leave out this volume, its mount and `env`.
        - { name: module, configMap: { name: projections-1 } }
      containers:
        - name: forget
          # The image of your fold-workers.
          image: tidemark-fold-worker:0.16.0
          command: [tidemark, forget, calls, --ids=/ids/ids.csv, --by=customer, '--fields=name,email']
          args:
            # A pod's files do not last, so the receipts go into a bucket.
            - --receipts=s3://privacy/forgotten
            - --yes
            - --ingest=http://tidemark-ingest:8788
            - --relay=http://tidemark-relay:8787
            - --fold=http://tidemark-fold-worker:8789
          env: [{ name: FOLD_REDUCERS, value: /module/projections.mjs }]
          # It has TIDEMARK_TOKEN and AWS_REGION. Without a role, also AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
          # For another server than S3, add TIDEMARK_ARCHIVE_ENDPOINT.
          envFrom: [{ secretRef: { name: forget } }]
          volumeMounts: [{ name: ids, mountPath: /ids }, { name: module, mountPath: /module }]
          securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
