{{- if .Values.networkPolicy.enabled }}
# Who may connect to a node. It has an effect only if the network plugin of the cluster supports policies. Connections
# from a node are not limited: it needs the other nodes, DNS and, for backups, perhaps S3.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ .Release.Name }}
  labels: {{ include "skep.labels" . }}
spec:
  podSelector:
    matchLabels: {{ include "skep.labels" . }}
  policyTypes: [Ingress]
  ingress:
    # Other nodes. A new node also asks for its join token over HTTP.
    - from:
        - podSelector:
            matchLabels: {{ include "skep.labels" . }}
      ports:
        - {port: peer}
        - {port: http}
    # Clients: pods of the same namespace with this label.
    - from:
        - podSelector:
            matchLabels: {skep-client: "true"}
        {{- with .Values.networkPolicy.clients }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      ports:
        - {port: http}
    # Prometheus, and KEDA if it is used, in any namespace.
    - from:
        - namespaceSelector: {}
          podSelector:
            matchLabels: {app.kubernetes.io/name: prometheus}
        {{- if eq .Values.autoscaler.kind "keda" }}
        - namespaceSelector: {}
          podSelector:
            matchLabels: {app: keda-operator}
        {{- end }}
      ports:
        - {port: http}
{{- end }}
