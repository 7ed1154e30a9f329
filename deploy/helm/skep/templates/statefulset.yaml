{{- include "skep.checkInstallation" . }}
{{- $tls := include "skep.tlsSecret" . }}
{{- $url := printf "%s://%s:7700" (include "skep.scheme" .) .Release.Name }}
{{- $roles := include "skep.roleSources" . }}
{{- $hasToken := contains "web-identity" $roles }}
# The nodes. `node/docs/operate/kubernetes.md` describes how they form a cluster.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels: {{ include "skep.labels" . }}
spec:
  # Only the autoscaler sets `replicas`. With a number here, an upgrade or a rollback would stop the nodes above it.
  serviceName: {{ .Release.Name }}-peers
  selector:
    matchLabels: {{ include "skep.labels" . }}
  # All at once: after an outage no node becomes ready before a majority runs. Updates still replace one at a time.
  podManagementPolicy: Parallel
  updateStrategy: {type: RollingUpdate}
  minReadySeconds: 5
  # A pod that was stopped by mistake comes back with its data.
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  template:
    metadata:
      labels: {{ include "skep.labels" . }}
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "7700"
        {{- if $tls }}
        prometheus.io/scheme: https
        {{- end }}
    spec:
      # Variables of services, such as SKEP_PORT, could be taken for settings.
      enableServiceLinks: false
      {{- if or .Values.serviceAccountName $roles }}
      serviceAccountName: {{ .Values.serviceAccountName | default .Release.Name | quote }}
      {{- end }}
      automountServiceAccountToken: false
      # preStop, http.shutdown_timeout_s and the transfer of leaders take 15 s.
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{ toJson . }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{ toJson . }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{ toJson . }}
      {{- end }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{ include "skep.labels" . }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{ include "skep.labels" . }}

      initContainers:
        # Holds the pod while the ConfigMap names it, for a restore or a recovery with the settings of the node.
        - name: maintenance
          image: {{ .Values.image | quote }}
          imagePullPolicy: {{ .Values.imagePullPolicy }}
          command: [sh, -c]
          args:
            - |
              trap 'exit 1' TERM
              [ -e "/maintenance/$POD_NAME" ] || exit 0
              echo "waiting while the ConfigMap {{ .Release.Name }}-maintenance names this pod"
              while [ -e "/maintenance/$POD_NAME" ]; do sleep 1; done
          env: &settings
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: ZONE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            - name: SKEP_CLUSTER_SHARDS
              value: {{ .Values.shards | quote }}
            # Otherwise a node counts all cores of its machine.
            - name: SKEP_INFERENCE_SLOTS
              valueFrom: {resourceFieldRef: {resource: requests.cpu}}
            - name: SKEP_NODE_WEIGHT
              valueFrom: {resourceFieldRef: {resource: requests.cpu}}
            {{- include "skep.env" . | trim | nindent 12 }}
            {{- with .Values.env }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- with .Values.envFrom }}
          envFrom: &sources {{ toJson . }}
          {{- end }}
          securityContext: &restricted
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources: &resources {{ toJson .Values.resources }}
          volumeMounts: &mounts
            - {name: data, mountPath: /data}
            - {name: join, mountPath: /join, readOnly: true}
            - {name: maintenance, mountPath: /maintenance, readOnly: true}
            {{- if (.Values.rootKey).secretName }}
            - {name: root-key, mountPath: /root-key, readOnly: true}
            {{- end }}
            {{- if $tls }}
            # The whole Secret: Kubernetes never updates a file that is mounted with subPath.
            - {name: tls, mountPath: /tls, readOnly: true}
            {{- end }}
            {{- if (.Values.backup).claimName }}
            - {name: backups, mountPath: /backups}
            {{- end }}
            {{- if $hasToken }}
            - {name: aws, mountPath: /aws, readOnly: true}
            {{- end }}

        # Decides how a node with an empty volume starts: the first one creates the cluster, all others wait for the
        # operator key and make themselves a join token with it. Only this container can read the key.
        - name: join
          image: {{ .Values.image | quote }}
          imagePullPolicy: {{ .Values.imagePullPolicy }}
          command: [sh, -c]
          args:
            - |
              set -eu
              [ ! -s /tls/ca.crt ] || export SKEP_CA=/tls/ca.crt
              if [ -e /data/skep/node.json ]; then
                  # The volume of a removed node is used again when the cluster grows. The node is removed only if its
                  # own cluster answers and does not list it; in any other case it starts with its data.
                  own() { sed -n "s/.*\"$1\": *\"\([^\"]*\)\".*/\1/p" /data/skep/node.json; }
                  node="$(own node)"
                  [ -n "$node" ] || exit 0
                  status="$(timeout 10 skep --output json --node {{ $url }} --key-file /operator/key \
                      cluster status)" || exit 0
                  echo "$status" | grep -q "\"cluster_id\": *\"$(own cluster)\"" || exit 0
                  case "$status" in *"\"$node\""*) exit 0 ;; esac
                  echo "$node was removed from the cluster: joining as a new node"
                  mv /data/skep "/data/removed-$node"
              fi
              rm -f /join/first /join/token
              # With a key, or while another node answers, there is a cluster: this volume was lost.
              if [ "$POD_NAME" = {{ .Release.Name }}-0 ] && [ ! -s /operator/key ] &&
                  ! curl -fsS --max-time 5 -o /dev/null http://{{ .Release.Name }}:7700/livez; then
                  echo "no operator key and no other node: creating a new cluster"
                  touch /join/first
                  exit 0
              fi
              until [ -s /operator/key ]; do
                  echo "waiting for the Secret {{ .Release.Name }}-operator"
                  sleep 5
              done
              until skep --quiet --node {{ $url }} --key-file /operator/key \
                  cluster token --out /join/token; do
                  sleep 5
              done
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
          securityContext: *restricted
          resources:
            requests: {cpu: 100m, memory: 64Mi}
            limits: {memory: 256Mi}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: join, mountPath: /join}
            - {name: operator, mountPath: /operator, readOnly: true}
            {{- if $tls }}
            - {name: tls, mountPath: /tls, readOnly: true}
            {{- end }}

      containers:
        - name: skep
          image: {{ .Values.image | quote }}
          imagePullPolicy: {{ .Values.imagePullPolicy }}
          command: [sh, -c]
          args:
            - |
              set -eu
              # Kubernetes 1.35 and later copy the zone of the machine to the pod.
              [ -z "$ZONE" ] || export SKEP_NODE_LABELS="zone=$ZONE"
              # A node that has joined needs no token. An empty volume without one is an error, and never a new cluster.
              if [ ! -e /join/first ]; then
                  others=
                  for other in {{ .Release.Name }}-0 {{ .Release.Name }}-1 {{ .Release.Name }}-2; do
                      [ "$other" = "$POD_NAME" ] || others="$others,$other.{{ .Release.Name }}-peers:7800"
                  done
                  set -- --join "${others#,}" --token-file /join/token
              fi
              # A directory in the volume, because Kubernetes changes the permissions of the volume itself.
              exec skep serve --data /data/skep --http 0.0.0.0:7700 --peer 0.0.0.0:7800 \
                  --advertise-http "$POD_NAME.{{ .Release.Name }}-peers.$POD_NAMESPACE.svc:7700" \
                  --advertise-peer "$POD_NAME.{{ .Release.Name }}-peers.$POD_NAMESPACE.svc:7800" "$@"
          env: *settings
          {{- if .Values.envFrom }}
          envFrom: *sources
          {{- end }}
          ports:
            - {name: http, containerPort: 7700}
            - {name: peer, containerPort: 7800}
          # A start reads the whole state, and the node answers when it is done.
          startupProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 2
            timeoutSeconds: 3
            failureThreshold: 450
          livenessProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # Not /readyz: it fails on every node while one shard lacks a leader, and the Service would have no node left.
          readinessProbe:
            httpGet: {path: /trafficz, port: http}
            periodSeconds: 2
            timeoutSeconds: 3
            failureThreshold: 2
          lifecycle:
            # Until the service has stopped sending requests here.
            preStop: {exec: {command: [sleep, "5"]}}
          securityContext: *restricted
          resources: *resources
          volumeMounts: *mounts

      volumes:
        - name: join
          emptyDir: {medium: Memory, sizeLimit: 1Mi}
        - name: operator
          secret: {secretName: {{ .Release.Name }}-operator, optional: true, defaultMode: 0440}
        - name: maintenance
          configMap: {name: {{ .Release.Name }}-maintenance, optional: true}
        {{- if (.Values.rootKey).secretName }}
        - name: root-key
          secret: {secretName: {{ quote .Values.rootKey.secretName }}, defaultMode: 0440}
        {{- end }}
        {{- if $tls }}
        - name: tls
          secret: {secretName: {{ quote $tls }}, defaultMode: 0440}
        {{- end }}
        {{- if (.Values.backup).claimName }}
        - name: backups
          persistentVolumeClaim: {claimName: {{ quote .Values.backup.claimName }}}
        {{- end }}
        {{- if $hasToken }}
        - name: aws
          projected:
            sources:
              - serviceAccountToken: {audience: sts.amazonaws.com, expirationSeconds: 3600, path: token}
        {{- end }}

  volumeClaimTemplates:
    - metadata:
        name: data
        labels: {{ include "skep.labels" . }}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ toJson . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.storage.size }}}
