# For clients: any node that is ready.
apiVersion: v1
kind: Service
metadata:
  name: skep
  labels: {app.kubernetes.io/name: skep}
spec:
  selector: {app.kubernetes.io/name: skep}
  ports:
    - {name: http, port: 7700, targetPort: http}
---
# Gives each node a name, such as skep-0.skep-peers. Nodes need the names of others before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: skep-peers
  labels: {app.kubernetes.io/name: skep}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: skep}
  ports:
    - {name: http, port: 7700, targetPort: http}
    - {name: peer, port: 7800, targetPort: peer}
