{{/* Root key, TLS, backups and roles. After `helm upgrade --reuse-values`, any of their values may be absent. */}}

{{/* The Secret with the certificate; empty without TLS. */}}
{{- define "skep.tlsSecret" -}}
{{- if (.Values.tls).secretName }}{{ .Values.tls.secretName }}
{{- else if (.Values.tls).issuerRef }}{{ .Release.Name }}-tls
{{- end }}
{{- end }}

{{- define "skep.scheme" -}}
http{{ if include "skep.tlsSecret" . }}s{{ end }}
{{- end }}

{{/* The sources of all roles; empty without a role. */}}
{{- define "skep.roleSources" -}}
{{- range .Values.roles }}{{ with .source }}{{ . }} {{ end }}{{ end }}
{{- end }}

{{/* The variables that follow from the values, as a map. */}}
{{- define "skep.settings" -}}
{{- if or (.Values.rootKey).uri (.Values.rootKey).secretName }}
SKEP_ENCRYPTION_ROOT_KEY: {{ .Values.rootKey.uri | default "file:/root-key/key" | quote }}
{{- end }}
{{- if include "skep.tlsSecret" . }}
SKEP_HTTP_TLS_CERTIFICATE: /tls/tls.crt
SKEP_HTTP_TLS_KEY: /tls/tls.key
{{- end }}
{{- if or (.Values.backup).location (.Values.backup).claimName }}
SKEP_BACKUP_LOCATION: {{ .Values.backup.location | default "/backups" | quote }}
SKEP_BACKUP_INTERVAL_S: {{ dig "intervalSeconds" 300 .Values.backup | int | quote }}
SKEP_BACKUP_RETAINED_BACKUPS: {{ dig "retained" 864 .Values.backup | int | quote }}
{{- end }}
{{- range $service, $role := .Values.roles }}
{{- range $key, $value := $role }}
SKEP_{{ upper $service }}_ROLE_{{ upper $key }}: {{ quote $value }}
{{- end }}
{{- if eq ($role.source | default "") "web-identity" }}
SKEP_{{ upper $service }}_ROLE_TOKEN_FILE: /aws/token
{{- end }}
{{- end }}
{{- end }}

{{/* The same as entries of `env`, without those that the value `env` replaces. */}}
{{- define "skep.env" -}}
{{- $settings := include "skep.settings" . | fromYaml }}
{{- range .Values.env }}{{ $settings = omit $settings .name }}{{ end }}
{{- range $name, $value := $settings }}
- {name: {{ $name }}, value: {{ quote $value }}}
{{- end }}
{{- end }}

{{/* The values that a secure installation still needs; empty if it has all. */}}
{{- define "skep.missing" -}}
{{- $needed := dict
  "SKEP_ENCRYPTION_ROOT_KEY" "rootKey.secretName or rootKey.uri"
  "SKEP_HTTP_TLS_CERTIFICATE" "tls.secretName or tls.issuerRef"
  "SKEP_BACKUP_LOCATION" "backup.location or backup.claimName" }}
{{- range include "skep.settings" . | fromYaml | keys }}{{ $needed = omit $needed . }}{{ end }}
{{- range .Values.env }}{{ $needed = omit $needed .name }}{{ end }}
{{- values $needed | sortAlpha | join "; " }}
{{- end }}

{{/* Refuses an insecure first installation. `helm template` calls every upgrade an installation, so the check needs a
connection to Kubernetes, without which `lookup` returns nothing. */}}
{{- define "skep.checkInstallation" -}}
{{- $missing := include "skep.missing" . }}
{{- if and $missing .Release.IsInstall (not .Values.allowInsecure) (lookup "apps/v1" "StatefulSet" .Release.Namespace "") }}
{{- fail (printf "set %s. To install without them, set allowInsecure=true" $missing) }}
{{- end }}
{{- end }}
