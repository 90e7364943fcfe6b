# The job of docs/billing.md for one of several billing days. Apply it in the namespace of a release named tidemark.
# For another day, replace each 17. For the 29th, 30th and 31st, use the schedule '5 12 1 * *'.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: invoice-17
spec:
  # By noon in UTC, the cycle has ended in every zone.
  schedule: '5 12 17 * *'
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
              command: [tidemark, invoice, jobs, usage, 's3://billing/day-17-invoices', --by=customer, --json]
              args:
                - --month=last
                - --day=17
                - '--where={"cycle":17}'
                - --ingest=http://tidemark-ingest:8788
                - --relay=http://tidemark-relay:8787
                - --fold=http://tidemark-fold-worker:8789
              # It has TIDEMARK_TOKEN and AWS_REGION. Without a role, also AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
              envFrom: [{ secretRef: { name: billing } }]
              securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
