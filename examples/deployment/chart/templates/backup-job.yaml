{{- if (.Values.backup).schedule }}
{{- $backup := .Values.backup }}
{{- $isOnClaim := not (hasPrefix "s3://" $backup.location) }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ include "rocketmq.backupName" . }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "rocketmq.labels" . | nindent 4 }}
spec:
  schedule: {{ quote $backup.schedule }}
  timeZone: {{ quote $backup.timeZone }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      # A backup is safe to repeat. It fails while a replica group has no master, and so also until a restore has ended.
      # It does not wait for ready nodes, because a backup must also run while one of three is down.
      backoffLimit: 4
      activeDeadlineSeconds: {{ int $backup.timeoutSeconds }}
      template:
        metadata:
          labels:
            {{- include "rocketmq.labels" . | nindent 12 }}
            app.kubernetes.io/component: backup
        spec:
          {{- include "rocketmq.pod" . | nindent 10 }}
          {{- with $backup.serviceAccountName }}
          serviceAccountName: {{ quote . }}
          {{- end }}
          restartPolicy: Never
          containers:
            - name: backup
              {{- include "rocketmq.container" . | nindent 14 }}
              command: [rocketmq-native, backup]
              args:
                - {{ include "rocketmq.backupLocation" $backup.location | quote }}
                {{- with $backup.keep }}
                - --keep={{ . }}
                {{- end }}
              env:
                {{- include "rocketmq.clientEnv" . | nindent 16 }}
                {{- include "rocketmq.backupEnv" $backup | nindent 16 }}
              {{- with $backup.s3.existingSecret }}
              envFrom:
                - secretRef: { name: {{ quote . }} }
              {{- end }}
              resources: {{ toJson $backup.resources }}
              volumeMounts:
                {{- if include "rocketmq.tlsSecret" $ }}
                - { name: tls, mountPath: /etc/rocketmq/tls, readOnly: true }
                {{- end }}
                {{- if $isOnClaim }}
                - { name: backup, mountPath: /backup }
                {{- end }}
                - { name: tmp, mountPath: /tmp }
          volumes:
            {{- if include "rocketmq.tlsSecret" $ }}
            {{- include "rocketmq.caVolume" . | nindent 12 }}
            {{- end }}
            {{- if $isOnClaim }}
            - name: backup
              persistentVolumeClaim: { claimName: {{ quote $backup.existingClaim }} }
            {{- end }}
            - name: tmp
              emptyDir: {}
{{- end }}
