# The monthly job of docs/billing.md. Apply it in the namespace of a release named tidemark.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: invoice
spec:
  # By noon in UTC, the month has ended in every zone.
  schedule: '5 12 1 * *'
  timeZone: Etc/UTC
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      activeDeadlineSeconds: 3600
      template:
        spec:
          restartPolicy: Never
          # On EKS, name an existing account whose role has s3:GetObject, s3:PutObject and s3:ListBucket on the bucket.
          serviceAccountName: default
          automountServiceAccountToken: false
          enableServiceLinks: false
          securityContext: { runAsNonRoot: true, runAsUser: 1000, seccompProfile: { type: RuntimeDefault } }
          containers:
            - name: invoice
              # Put your registry in front, if the chart has image.registry.
              image: tidemark-relay:0.16.0
              command: [tidemark, invoice, calls, usage, 's3://billing/invoices', --by=customer, --month=last, --json]
              args:
                - --ingest=http://tidemark-ingest:8788
                - --relay=http://tidemark-relay:8787
                - --fold=http://tidemark-fold-worker:8789
              # It has TIDEMARK_TOKEN and AWS_REGION. Without a role, also AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
              envFrom: [{ secretRef: { name: billing } }]
              securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
