# Three nodes. `node/docs/operate/kubernetes.md` describes the Secrets that they need, and how they form a cluster.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: skep
  labels: {app.kubernetes.io/name: skep}
spec:
  replicas: 3
  serviceName: skep-peers
  selector:
    matchLabels: {app.kubernetes.io/name: skep}
  # All at once: after an outage no node becomes ready before a majority runs. Updates still replace one at a time.
  podManagementPolicy: Parallel
  updateStrategy: {type: RollingUpdate}
  minReadySeconds: 5
  template:
    metadata:
      labels: {app.kubernetes.io/name: skep}
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "7700"
        prometheus.io/scheme: https
    spec:
      # Variables of services, such as SKEP_PORT, could be taken for settings.
      enableServiceLinks: false
      serviceAccountName: skep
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
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app.kubernetes.io/name: skep}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: skep}

      initContainers:
        # Holds the pod while the ConfigMap names it, for a restore or a recovery with the settings of the node.
        - name: maintenance
          image: skep
          imagePullPolicy: IfNotPresent
          command: [sh, -c]
          args:
            - |
              trap 'exit 1' TERM
              [ -e "/maintenance/$POD_NAME" ] || exit 0
              echo "waiting while the ConfigMap skep-maintenance names this pod"
              while [ -e "/maintenance/$POD_NAME" ]; do sleep 1; done
          env: &settings
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: ZONE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            # Otherwise a node counts all cores of its machine.
            - name: SKEP_INFERENCE_SLOTS
              valueFrom: {resourceFieldRef: {resource: requests.cpu}}
            - name: SKEP_NODE_WEIGHT
              valueFrom: {resourceFieldRef: {resource: requests.cpu}}
            - {name: SKEP_ENCRYPTION_ROOT_KEY, value: "file:/root-key/key"}
            - {name: SKEP_HTTP_TLS_CERTIFICATE, value: /tls/tls.crt}
            - {name: SKEP_HTTP_TLS_KEY, value: /tls/tls.key}
            # Every five minutes, for three days.
            - {name: SKEP_BACKUP_INTERVAL_S, value: "300"}
            - {name: SKEP_BACKUP_RETAINED_BACKUPS, value: "864"}
          # SKEP_BACKUP_LOCATION, and the keys or the role for it.
          envFrom: &sources
            - secretRef: {name: skep-backup}
          securityContext: &restricted
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          # A limit of CPU time would delay heartbeats, so there is none.
          resources: &resources
            requests: {cpu: "2", memory: 4Gi}
            limits: {memory: 4Gi}
          volumeMounts: &mounts
            - {name: data, mountPath: /data}
            - {name: join, mountPath: /join, readOnly: true}
            - {name: maintenance, mountPath: /maintenance, readOnly: true}
            - {name: root-key, mountPath: /root-key, readOnly: true}
            # The whole Secret: Kubernetes never updates a file that is mounted with subPath.
            - {name: tls, mountPath: /tls, readOnly: true}

        # Decides how a node with an empty volume starts: the first one creates the cluster, all others wait for the
        # operator key and make themselves a join token with it. Only this container can read the key.
        - name: join
          image: skep
          imagePullPolicy: IfNotPresent
          command: [sh, -c]
          args:
            - |
              set -eu
              [ ! -s /tls/ca.crt ] || export SKEP_CA=/tls/ca.crt
              [ ! -e /data/skep/node.json ] || exit 0
              rm -f /join/first /join/token
              # With a key, or while another node answers, there is a cluster: this volume was lost.
              if [ "$POD_NAME" = skep-0 ] && [ ! -s /operator/key ] &&
                  ! curl -fsS --max-time 5 -o /dev/null http://skep:7700/livez; then
                  echo "no operator key and no other node: creating a new cluster"
                  touch /join/first
                  exit 0
              fi
              until [ -s /operator/key ]; do
                  echo "waiting for the Secret skep-operator"
                  sleep 5
              done
              until skep --quiet --node https://skep:7700 --key-file /operator/key \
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
            - {name: tls, mountPath: /tls, readOnly: true}

      containers:
        - name: skep
          image: skep
          imagePullPolicy: IfNotPresent
          command: [sh, -c]
          args:
            - |
              set -eu
              # Kubernetes 1.35 and later copy the zone of the machine to the pod.
              [ -z "$ZONE" ] || export SKEP_NODE_LABELS="zone=$ZONE"
              # A node that has joined needs no token. An empty volume without one is an error, and never a new cluster.
              if [ ! -e /join/first ]; then
                  others=
                  for other in skep-0 skep-1 skep-2; do
                      [ "$other" = "$POD_NAME" ] || others="$others,$other.skep-peers:7800"
                  done
                  set -- --join "${others#,}" --token-file /join/token
              fi
              # A directory in the volume, because Kubernetes changes the permissions of the volume itself.
              exec skep serve --data /data/skep --http 0.0.0.0:7700 --peer 0.0.0.0:7800 \
                  --advertise-http "$POD_NAME.skep-peers.$POD_NAMESPACE.svc:7700" \
                  --advertise-peer "$POD_NAME.skep-peers.$POD_NAMESPACE.svc:7800" "$@"
          env: *settings
          envFrom: *sources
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
          secret: {secretName: skep-operator, optional: true, defaultMode: 0440}
        - name: maintenance
          configMap: {name: skep-maintenance, optional: true}
        - name: root-key
          secret: {secretName: skep-root-key, defaultMode: 0440}
        - name: tls
          secret: {secretName: skep-tls, defaultMode: 0440}

  volumeClaimTemplates:
    - metadata:
        name: data
        labels: {app.kubernetes.io/name: skep}
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 20Gi}
