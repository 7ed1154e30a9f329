{{- if and (include "skep.roleSources" .) (not .Values.serviceAccountName) }}
# The identity that the roles trust. It has no rights in Kubernetes.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ .Release.Name }}
  labels: {{ include "skep.labels" . }}
automountServiceAccountToken: false
{{- end }}
