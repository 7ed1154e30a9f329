# Draining machines evicts one node at a time, and the next one when the first is ready again.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}
  labels: {{ include "skep.labels" . }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{ include "skep.labels" . }}
