# For clients: any node that is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels: {{ include "skep.labels" . }}
spec:
  selector: {{ include "skep.labels" . }}
  ports:
    - {name: http, port: 7700, targetPort: http}
---
# Gives each node a name, such as skep-0.skep-peers. Nodes need the names of others before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-peers
  labels: {{ include "skep.labels" . }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{ include "skep.labels" . }}
  ports:
    - {name: http, port: 7700, targetPort: http}
    - {name: peer, port: 7800, targetPort: peer}
