# Values with which the checks reach the parts of the templates that the defaults leave out.
imagePullSecrets: [{name: registry}]
shards: 64
autoscaler: {kind: keda, maxNodes: 24}
storage: {size: 1Ti, className: ssd}
env: [{name: SKEP_S3_REGION, value: eu-west-1}]
envFrom: [{secretRef: {name: s3}}]
nodeSelector: {disk: ssd}
tolerations: [{key: storage, operator: Exists}]
networkPolicy:
  clients: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: ingress}}}]
rootKey: {uri: "aws-kms:arn:aws:kms:eu-west-1:123456789012:key/1234"}
tls: {issuerRef: {name: internal, kind: ClusterIssuer}, dnsNames: [skep.example.com]}
backup: {location: "s3://bucket/skep", intervalSeconds: 1209600, retained: 0}
roles:
  s3: {source: web-identity, arn: "arn:aws:iam::123456789012:role/skep-backups"}
  kms: {source: web-identity, arn: "arn:aws:iam::123456789012:role/skep-root-key"}
