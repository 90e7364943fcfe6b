# Made from the chart by `npm run kustomize`; a test compares them.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../../base
