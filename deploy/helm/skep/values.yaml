# The values of the chart with their defaults. `node/docs/operate/kubernetes.md` describes how to use it.

# An image that `deploy/docker/Dockerfile` builds.
image: skep
imagePullPolicy: IfNotPresent
imagePullSecrets: []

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

# Further variables of the nodes, such as {name: SKEP_BACKUP_LOCATION, value: "s3://bucket/skep"}, and their sources.
env: []
envFrom: []

nodeSelector: {}
tolerations: []

networkPolicy:
  enabled: true
  # Further peers that may use the port for clients, such as an ingress controller.
  clients: []
