{{- $name := include "rocketmq.name" . }}
{{- $host := printf "$(POD_NAME).%s" (include "rocketmq.domain" .) }}
{{- $isCluster := gt (int .Values.replicas) 1 }}
{{- $selector := include "rocketmq.selector" . | fromYaml }}
{{- $nodes := dict "rocketmq-native/nodes" (toString .Values.replicas) }}
{{- $restoreFrom := "" }}
{{- if (.Values.restore).enabled }}
{{- $restoreFrom = .Values.restore.location | default .Values.backup.location }}
{{- end }}
{{- $restoresFromClaim := and $restoreFrom (not (hasPrefix "s3://" $restoreFrom)) }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "rocketmq.labels" . | nindent 4 }}
  annotations:
    rocketmq-native/replica-groups: {{ quote .Values.replicaGroups }}
    rocketmq-native/allow-unsecured: {{ .Values.allowUnsecured | default false | quote }}
spec:
  serviceName: {{ $name }}
  replicas: {{ .Values.replicas }}
  # No pod is ready before all three run, so they must not wait for each other to start.
  podManagementPolicy: Parallel
  updateStrategy: { type: {{ include "rocketmq.updateStrategy" . }} }
  selector:
    # A selector cannot change, so the API server refuses manifests for another number of nodes.
    matchLabels: {{- merge (dict) $selector $nodes | toYaml | nindent 6 }}
  template:
    metadata:
      labels: {{- merge (dict) $selector $nodes .Values.podLabels | toYaml | nindent 8 }}
      annotations:
        # The broker reads its settings at the start, so a change must replace the pods.
        checksum/config: {{ include "rocketmq.brokerConf" . | sha256sum | quote }}
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      {{- include "rocketmq.pod" . | nindent 6 }}
      # It includes the time of the drain.
      terminationGracePeriodSeconds: {{ add .Values.drainTimeoutSeconds 60 }}
      {{- if and $isCluster (ne .Values.antiAffinity.mode "none") }}
      {{- $term := dict "topologyKey" .Values.antiAffinity.topologyKey "labelSelector" (dict "matchLabels" $selector) }}
      affinity:
        podAntiAffinity:
          {{- if eq .Values.antiAffinity.mode "required" }}
          requiredDuringSchedulingIgnoredDuringExecution: {{- list $term | toYaml | nindent 12 }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm: {{- toYaml $term | nindent 16 }}
          {{- end }}
      {{- end }}
      {{- if $restoreFrom }}
      {{- with .Values.backup.serviceAccountName }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      initContainers:
        # It runs before every start, and decides itself whether there is anything to restore.
        - name: restore
          {{- include "rocketmq.container" . | nindent 10 }}
          command: [rocketmq-native, restore]
          args:
            - {{ include "rocketmq.backupLocation" $restoreFrom | quote }}
            - --data=/data
            - {{ printf "--broker=%v" .Values.config.brokerName | quote }}
            {{- with .Values.restore.snapshot }}
            - {{ printf "--snapshot=%v" . | quote }}
            {{- end }}
            - --if-new
            {{- if $isCluster }}
            - --peers={{ include "rocketmq.namesrvAddr" . | replace ";" "," }}
            - --node={{ $host }}:9876
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            {{- if include "rocketmq.tlsSecret" $ }}
            - name: ROCKETMQ_TLS_CA
              value: /etc/rocketmq/tls/ca.crt
            {{- end }}
            {{- with .Values.auth }}
            {{- if include "rocketmq.authSecret" $ }}
            # Nodes that wait for their cluster know no other user yet.
            - name: ROCKETMQ_ACCESS_KEY
              value: {{ quote .nodesUser }}
            - name: ROCKETMQ_SECRET_KEY
              valueFrom:
                secretKeyRef: { name: {{ include "rocketmq.authSecret" $ | quote }}, key: {{ quote .nodesPasswordKey }} }
            {{- end }}
            {{- end }}
            {{- include "rocketmq.backupEnv" .Values.backup | nindent 12 }}
          {{- with .Values.backup.s3.existingSecret }}
          envFrom:
            - secretRef: { name: {{ quote . }} }
          {{- end }}
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - { name: data, mountPath: /data }
            {{- if include "rocketmq.tlsSecret" $ }}
            - { name: tls, mountPath: /etc/rocketmq/tls, readOnly: true }
            {{- end }}
            {{- if $restoresFromClaim }}
            - { name: backup, mountPath: /backup, readOnly: true }
            {{- end }}
            - { name: tmp, mountPath: /tmp }
      {{- end }}
      containers:
        - name: broker
          {{- include "rocketmq.container" . | nindent 10 }}
          command: [rocketmq-native, broker]
          args:
            - "--host={{ include "rocketmq.listenAddress" . }}"
            - --advertise={{ $host }}
            - --name-server-port=9876
            - --port=10911
            - --grpc-port=8081
            - --metrics-port=5557
            - --data=/data
            - --config=/etc/rocketmq/config/broker.conf
            - --log-format=json
            - --drain-timeout={{ .Values.drainTimeoutSeconds }}s
            {{- if (.Values.tunnel).enabled }}
            - --allow-tunnels
            {{- end }}
            {{- with (.Values.outside).domain }}
            - --outside-address=$(POD_NAME).{{ . }}:10911
            - --outside-name-server-port=9877
            {{- end }}
            {{- if $isCluster }}
            - --peers={{ include "rocketmq.namesrvAddr" . | replace ";" "," }}
            - --replica-groups={{ .Values.replicaGroups }}
            {{- end }}
            {{- if include "rocketmq.tlsSecret" $ }}
            - --tls-mode={{ .Values.tls.mode }}
            - --tls-cert=/etc/rocketmq/tls/tls.crt
            - --tls-key=/etc/rocketmq/tls/tls.key
            {{- if $isCluster }}
            - --name-server-ca=/etc/rocketmq/tls/ca.crt
            {{- end }}
            {{- end }}
            {{- if include "rocketmq.authSecret" $ }}
            - --auth
            {{- else }}
            - --allow-unsecured
            {{- end }}
            {{- range .Values.extraArgs }}
            - {{ quote . }}
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            {{- include "rocketmq.clientEnv" . | nindent 12 }}
            {{- if include "rocketmq.tlsSecret" $ }}
            # Commands in the pod connect to 127.0.0.1, which the certificate does not name. All nodes have the same one.
            - name: ROCKETMQ_TLS_SERVER_NAME
              value: {{ $host }}
            {{- end }}
            {{- with .Values.auth }}
            {{- if include "rocketmq.authSecret" $ }}
            - name: ROCKETMQ_NAMESRV_ACCESS_KEY
              value: {{ quote .nodesUser }}
            - name: ROCKETMQ_NAMESRV_SECRET_KEY
              valueFrom:
                secretKeyRef: { name: {{ include "rocketmq.authSecret" $ | quote }}, key: {{ quote .nodesPasswordKey }} }
            {{- end }}
            {{- end }}
            {{- with .Values.extraEnv }}{{ toYaml . | nindent 12 }}{{ end }}
          ports:
            {{- range $name, $port := include "rocketmq.ports" . | fromYaml }}
            - { name: {{ $name }}, containerPort: {{ $port }} }
            {{- end }}
          # It does not depend on the other pods, because Kubernetes 1.37 deletes all outdated pods that are not ready at once.
          # There is no liveness probe, because it could interrupt a long crash recovery.
          readinessProbe:
            httpGet: { path: /in-sync, port: metrics }
            periodSeconds: 2
            timeoutSeconds: 3
            failureThreshold: 2
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: config, mountPath: /etc/rocketmq/config, readOnly: true }
            {{- if include "rocketmq.tlsSecret" $ }}
            # Without subPath, so that a renewed certificate arrives. The broker then loads it.
            - { name: tls, mountPath: /etc/rocketmq/tls, readOnly: true }
            {{- end }}
            - { name: tmp, mountPath: /tmp }
      volumes:
        - name: config
          configMap: { name: {{ $name }} }
        {{- with .Values.tls }}
        {{- if include "rocketmq.tlsSecret" $ }}
        - name: tls
          secret:
            secretName: {{ include "rocketmq.tlsSecret" $ | quote }}
            items:
              - { key: tls.crt, path: tls.crt }
              - { key: tls.key, path: tls.key }
              - { key: {{ quote .caKey }}, path: ca.crt }
        {{- end }}
        {{- end }}
        {{- if $restoresFromClaim }}
        - name: backup
          persistentVolumeClaim: { claimName: {{ quote .Values.backup.existingClaim }}, readOnly: true }
        {{- end }}
        - name: tmp
          emptyDir: {}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: { storage: {{ .Values.storage.size }} }
