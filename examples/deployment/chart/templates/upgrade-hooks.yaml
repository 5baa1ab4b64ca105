{{- /* Argo CD runs these as PreSync hooks, also in its first sync. So they need no other object of the release. */}}
{{- $upgrade := include "rocketmq.upgrade" . | fromYaml }}
{{- if $upgrade.hooks }}
{{- $name := include "rocketmq.name" . }}
{{- $account := "/var/run/secrets/kubernetes.io/serviceaccount" }}
{{- $annotations := dict "helm.sh/hook" "pre-upgrade" "helm.sh/hook-weight" "-2" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
{{- $metadata := dict "name" (printf "%s-upgrade" $name) "namespace" .Release.Namespace "labels" (include "rocketmq.labels" . | fromYaml) "annotations" $annotations }}
apiVersion: v1
kind: ServiceAccount
metadata: {{- toYaml $metadata | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- toYaml $metadata | nindent 2 }}
rules:
  - { apiGroups: [apps], resources: [statefulsets], resourceNames: [{{ quote $name }}], verbs: [get, patch] }
  - { apiGroups: [""], resources: [pods], resourceNames: [{{ $name }}-0, {{ $name }}-1, {{ $name }}-2], verbs: [get] }
  - { apiGroups: [""], resources: [persistentvolumeclaims], resourceNames: [data-{{ $name }}-1], verbs: [get] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{- toYaml $metadata | nindent 2 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $metadata.name }} }
subjects:
  - { kind: ServiceAccount, name: {{ $metadata.name }}, namespace: {{ quote .Release.Namespace }} }
---
apiVersion: v1
kind: ConfigMap
metadata: {{- toYaml $metadata | nindent 2 }}
data:
  upgrade-hooks.mjs: | {{- .Files.Get "files/upgrade-hooks.mjs" | nindent 4 }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-check
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "rocketmq.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade
    # After its account.
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation
spec:
  backoffLimit: 0
  activeDeadlineSeconds: {{ add $upgrade.waitSeconds 240 }}
  ttlSecondsAfterFinished: 86400
  template:
    metadata:
      labels:
        {{- include "rocketmq.labels" . | nindent 8 }}
        app.kubernetes.io/component: upgrade
    spec:
      {{- include "rocketmq.pod" . | fromYaml | merge (dict "automountServiceAccountToken" true) | toYaml | nindent 6 }}
      serviceAccountName: {{ $metadata.name }}
      restartPolicy: Never
      containers:
        # It runs the new image, so one that cannot be pulled stops the upgrade before a broker is replaced.
        - name: check
          {{- include "rocketmq.container" . | nindent 10 }}
          command: [node, /etc/rocketmq/hooks/upgrade-hooks.mjs]
          args: [{{ ternary "repair" "check" $upgrade.repair }}]
          env:
            - { name: NAME, value: {{ quote $name }} }
            - { name: NAMESPACE, value: {{ quote .Release.Namespace }} }
            - { name: REPLICAS, value: {{ quote .Values.replicas }} }
            - { name: REPLICA_GROUPS, value: {{ quote .Values.replicaGroups }} }
            - { name: GENERATES_SECRETS, value: {{ include "rocketmq.generatesSecrets" . | default "false" | quote }} }
            - { name: WAIT_SECONDS, value: {{ quote $upgrade.waitSeconds }} }
            - { name: TOKEN_FILE, value: {{ $account }}/token }
            - { name: NODE_EXTRA_CA_CERTS, value: {{ $account }}/ca.crt }
          resources: {{ toJson .Values.apply.resources }}
          volumeMounts:
            - { name: hooks, mountPath: /etc/rocketmq/hooks, readOnly: true }
      volumes:
        - name: hooks
          configMap: { name: {{ $metadata.name }} }
{{- end }}
