{{/* The labels of all objects of a release, which also select its pods. */}}
{{- define "skep.labels" -}}
{app.kubernetes.io/name: skep, app.kubernetes.io/instance: {{ .Release.Name | quote }}}
{{- end }}

{{/* How the autoscaler changes the number of pods. */}}
{{- define "skep.behavior" -}}
# Copying replicas to a new node is load too, so that load has time to end before the next step.
scaleUp:
  stabilizationWindowSeconds: 180
  policies:
    - {type: Pods, value: 2, periodSeconds: 300}
# Kubernetes would stop a pod with its replicas and votes. A node must be removed from the cluster first.
scaleDown:
  selectPolicy: Disabled
  policies:
    - {type: Pods, value: 1, periodSeconds: 1800}
{{- end }}
