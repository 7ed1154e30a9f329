# Values with which the checks reach the parts of the templates that the defaults leave out.
imagePullSecrets: [{name: registry}]
shards: 64
autoscaler: {kind: keda, maxNodes: 24}
storage: {size: 1Ti, className: ssd}
env: [{name: SKEP_BACKUP_LOCATION, value: "s3://bucket/skep"}]
envFrom: [{secretRef: {name: s3}}]
nodeSelector: {disk: ssd}
tolerations: [{key: storage, operator: Exists}]
networkPolicy:
  clients: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: ingress}}}]
