apiVersion: v2
name: tidemark
description: An append-only op log over HTTP, with deduplicated event intake and materialised documents
type: application
version: 0.16.0
appVersion: 0.16.0
kubeVersion: '>=1.29.0-0'
