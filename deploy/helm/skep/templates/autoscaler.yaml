{{- $scaler := .Values.autoscaler }}
{{- if gt (int $scaler.minNodes) (int $scaler.maxNodes) }}
{{- fail "autoscaler.minNodes is larger than autoscaler.maxNodes" }}
{{- end }}
{{- /* An autoscaler stops all pods above its maximum at once, even if scaling down is disabled. */}}
{{- $pods := lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name | dig "spec" "replicas" 0 | int }}
{{- if gt $pods (int $scaler.maxNodes) }}
{{- fail (printf "autoscaler.maxNodes is less than the %d pods that exist: remove their nodes first" $pods) }}
{{- end }}
{{- if eq $scaler.kind "hpa" }}
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: {{ .Release.Name }}
  labels: {{ include "skep.labels" . }}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: StatefulSet, name: {{ .Release.Name }}}
  minReplicas: {{ $scaler.minNodes }}
  maxReplicas: {{ $scaler.maxNodes }}
  metrics:
    {{- range $resource, $percent := dict "cpu" $scaler.cpuPercent "memory" $scaler.memoryPercent }}
    {{- if $percent }}
    - type: ContainerResource
      containerResource:
        name: {{ $resource }}
        container: skep
        target: {type: Utilization, averageUtilization: {{ $percent }}}
    {{- end }}
    {{- end }}
  behavior:
    {{- include "skep.behavior" . | nindent 4 }}
{{- else }}
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  name: {{ .Release.Name }}
  labels: {{ include "skep.labels" . }}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: StatefulSet, name: {{ .Release.Name }}}
  minReplicaCount: {{ $scaler.minNodes }}
  maxReplicaCount: {{ $scaler.maxNodes }}
  advanced:
    horizontalPodAutoscalerConfig:
      behavior:
        {{- include "skep.behavior" . | nindent 8 }}
  triggers:
    # Without a limit of CPU time, /autoscale reports the CPU of the machine, with the use of other pods.
    - type: cpu
      metricType: Utilization
      metadata: {containerName: skep, value: {{ $scaler.cpuPercent | quote }}}
    {{- range list "desired_nodes" "memory.desired_nodes" "disk.desired_nodes" }}
    - type: metrics-api
      metricType: AverageValue
      metadata:
        url: {{ include "skep.scheme" $ }}://{{ $.Release.Name }}.{{ $.Release.Namespace }}.svc:7700/autoscale
        valueLocation: {{ . }}
        targetValue: "1"
    {{- end }}
{{- end }}
