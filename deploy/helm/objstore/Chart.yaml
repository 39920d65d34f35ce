apiVersion: v2
name: objstore
description: A distributed, S3-compatible object store
type: application
version: 0.6.0
appVersion: "0.6.0"
kubeVersion: ">=1.30.0-0"
