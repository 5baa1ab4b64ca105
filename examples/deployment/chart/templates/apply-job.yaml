{{- /* In a repair it would wait in vain for the pod that is down. */}}
{{- if and (include "rocketmq.declaration" .) (not (include "rocketmq.upgrade" . | fromYaml).repair) }}
{{- $name := include "rocketmq.name" . }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-apply
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "rocketmq.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-delete-policy: before-hook-creation
spec:
  # A node may restart during an attempt, and `apply` is safe to repeat.
  backoffLimit: 3
  activeDeadlineSeconds: {{ .Values.apply.timeoutSeconds }}
  # Its log shows what it has changed, or why it has failed.
  ttlSecondsAfterFinished: 86400
  template:
    metadata:
      labels:
        {{- include "rocketmq.labels" . | nindent 8 }}
        app.kubernetes.io/component: apply
    spec:
      {{- include "rocketmq.pod" . | nindent 6 }}
      restartPolicy: Never
      # Without --wait, Helm starts this Job before the nodes run. One node is ready only once the others are in sync too.
      initContainers:
        - name: wait
          {{- include "rocketmq.container" . | nindent 10 }}
          command: [rocketmq-native, ready]
          args:
            - {{ $name }}-0.{{ include "rocketmq.domain" . }}:10911
            - --wait={{ .Values.apply.timeoutSeconds }}s
          env: {{- include "rocketmq.clientEnv" . | nindent 12 }}
          resources: {{ toJson .Values.apply.resources }}
          {{- if include "rocketmq.tlsSecret" $ }}
          volumeMounts:
            - { name: tls, mountPath: /etc/rocketmq/tls, readOnly: true }
          {{- end }}
      containers:
        - name: apply
          {{- include "rocketmq.container" . | nindent 10 }}
          command: [rocketmq-native, apply]
          args:
            - /etc/rocketmq/config/declaration.yaml
            {{- if .Values.apply.allowDeletions }}
            - --allow-deletions
            {{- end }}
          env:
            {{- include "rocketmq.clientEnv" . | nindent 12 }}
            {{- range $variable, $secret := .Values.apply.passwords }}
            - name: {{ quote $variable }}
              valueFrom:
                secretKeyRef: {{ toJson $secret }}
            {{- end }}
          resources: {{ toJson .Values.apply.resources }}
          volumeMounts:
            - { name: config, mountPath: /etc/rocketmq/config, readOnly: true }
            {{- if include "rocketmq.tlsSecret" $ }}
            - { name: tls, mountPath: /etc/rocketmq/tls, readOnly: true }
            {{- end }}
      volumes:
        - name: config
          configMap: { name: {{ $name }} }
        {{- if include "rocketmq.tlsSecret" $ }}
        {{- include "rocketmq.caVolume" . | nindent 8 }}
        {{- end }}
{{- end }}
