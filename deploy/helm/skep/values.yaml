# The values of the chart with their defaults. `node/docs/operate/kubernetes.md` describes how to use it.

# An image that `deploy/docker/Dockerfile` builds.
image: skep
imagePullPolicy: IfNotPresent
imagePullSecrets: []

# `helm install` needs a root key, TLS and a backup location, unless this is true. An upgrade only warns.
allowInsecure: false

# The chart never makes a root key: a key that changes or goes with the release would take data and backups with it.
rootKey:
  # A Secret whose entry `key` has 32 bytes in base64. All its entries are files in /root-key.
  secretName: ""
  # In place of that entry: aws-kms:ARN, vault:URL/MOUNT/KEY, or file:/root-key/ENTRY.
  uri: ""

tls:
  # A Secret with tls.crt, tls.key and the authority in ca.crt. The nodes follow its changes without a restart.
  secretName: ""
  # An issuer of cert-manager that makes and renews the Secret, such as {kind: ClusterIssuer, name: internal}.
  issuerRef: {}
  # Names for that certificate besides those of the services.
  dnsNames: []

backup:
  # s3://BUCKET/PREFIX
  location: ""
  # In place of a bucket: an existing claim with ReadWriteMany. It is mounted at /backups.
  claimName: ""
  # Every five minutes, for three days.
  intervalSeconds: 300
  retained: 864

# Roles of AWS, such as {source: web-identity, arn: ARN}. The other sources are container and instance.
roles:
  s3: {}
  kms: {}
# An existing account for the pods. Empty: with a role, the chart makes one with the name of the release.
serviceAccountName: ""

# Number of shards, 16 to 256. It is used only when the cluster is created.
shards: 16

# The autoscaler adds nodes and never takes one away. With equal bounds the cluster has a fixed size.
autoscaler:
  minNodes: 3
  maxNodes: 10
  # hpa: a HorizontalPodAutoscaler on CPU and memory. keda: a ScaledObject of KEDA on CPU, and on the backlog, memory
  # and disk that /autoscale reports.
  kind: hpa
  # Mean use, in percent of the requests, above which nodes are added. Only hpa uses memoryPercent; 0 turns it off.
  cpuPercent: 70
  memoryPercent: 80

# A limit of CPU time would delay heartbeats, so there is none.
resources:
  requests: {cpu: "2", memory: 4Gi}
  limits: {memory: 4Gi}

# The volume of each node. Kubernetes refuses a later change of these values.
storage:
  size: 20Gi
  # Empty: the default class.
  className: ""

# Further variables of the nodes, such as {name: SKEP_S3_REGION, value: eu-west-1}, and their sources.
env: []
envFrom: []

nodeSelector: {}
tolerations: []

networkPolicy:
  enabled: true
  # Further peers that may use the port for clients, such as an ingress controller.
  clients: []
