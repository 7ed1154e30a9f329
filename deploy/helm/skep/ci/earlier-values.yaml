# Values of an installation of version 0.1.0 of the chart, with which an upgrade must work.
imagePullSecrets: [{name: registry}]
shards: 64
autoscaler: {maxNodes: 24}
storage: {size: 1Ti, className: ssd}
env: [{name: SKEP_BACKUP_LOCATION, value: "s3://bucket/skep"}]
envFrom: [{secretRef: {name: s3}}]
nodeSelector: {disk: ssd}
tolerations: [{key: storage, operator: Exists}]
networkPolicy:
  clients: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: ingress}}}]
