apiVersion: v2
name: skep
description: A cluster of skep nodes that grows with its load
type: application
version: 0.2.0
# The autoscaler measures one container of a pod, which is stable from this version.
kubeVersion: ">=1.30.0-0"
