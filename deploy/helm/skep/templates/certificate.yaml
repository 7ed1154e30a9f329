{{- $name := .Release.Name }}
{{- $namespace := .Release.Namespace }}
{{- with (.Values.tls).issuerRef }}
# cert-manager renews the Secret, Kubernetes updates its files in the pods, and the nodes read them again.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}
  labels: {{ include "skep.labels" $ }}
spec:
  secretName: {{ include "skep.tlsSecret" $ | quote }}
  issuerRef: {{ toJson . }}
  privateKey: {algorithm: ECDSA, rotationPolicy: Always}
  dnsNames:
    - {{ $name | quote }}
    - {{ $name }}.{{ $namespace }}.svc
    - "*.{{ $name }}-peers.{{ $namespace }}.svc"
    # For a forwarded port.
    - localhost
    {{- range $.Values.tls.dnsNames }}
    - {{ quote . }}
    {{- end }}
{{- end }}
