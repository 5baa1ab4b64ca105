{{- define "rocketmq.name" -}}
{{ .Values.fullnameOverride | default .Release.Name }}
{{- end }}

{{/* The name of the Service, and the end of the pods' names. It is complete, so that routes work in every namespace. */}}
{{- define "rocketmq.domain" -}}
{{ include "rocketmq.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "rocketmq.namesrvAddr" -}}
{{- range $index := until (int .Values.replicas) -}}
{{ if $index }};{{ end }}{{ include "rocketmq.name" $ }}-{{ $index }}.{{ include "rocketmq.domain" $ }}:9876
{{- end }}
{{- end }}

{{/* The Secret with the passwords; empty if the nodes have no users. */}}
{{- define "rocketmq.authSecret" -}}
{{- if .Values.auth.existingSecret }}{{ .Values.auth.existingSecret }}
{{- else if not .Values.allowUnsecured }}{{ include "rocketmq.name" . }}-generated-auth
{{- end }}
{{- end }}

{{/* The Secret with the certificate; empty if the nodes have none. */}}
{{- define "rocketmq.tlsSecret" -}}
{{- if .Values.tls.existingSecret }}{{ .Values.tls.existingSecret }}
{{- else if not .Values.allowUnsecured }}{{ include "rocketmq.name" . }}-generated-tls
{{- end }}
{{- end }}

{{/* Whether the chart generates one of the two; empty if not. */}}
{{- define "rocketmq.generatesSecrets" -}}
{{- if not (or .Values.allowUnsecured (and .Values.auth.existingSecret .Values.tls.existingSecret)) }}true{{ end }}
{{- end }}

{{- define "rocketmq.labels" -}}
app.kubernetes.io/name: rocketmq-native
app.kubernetes.io/instance: {{ include "rocketmq.name" . | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{/* The brokers' pods, without those of the Jobs and the gateway. */}}
{{- define "rocketmq.selector" -}}
app.kubernetes.io/name: rocketmq-native
app.kubernetes.io/instance: {{ include "rocketmq.name" . | quote }}
app.kubernetes.io/component: broker
{{- end }}

{{/* The ports of a node by name. Those of each further replica group are 10 higher. */}}
{{- define "rocketmq.ports" -}}
namesrv: 9876
metrics: 5557
{{- if (.Values.outside).domain }}
namesrv-outside: 9877
{{- end }}
{{- range $index := until (int .Values.replicaGroups) }}
{{- $suffix := ternary "" (printf "-%c" (add 97 $index)) (eq $index 0) }}
broker{{ $suffix }}: {{ add 10911 (mul 10 $index) }}
vip{{ $suffix }}: {{ add 10909 (mul 10 $index) }}
grpc{{ $suffix }}: {{ add 8081 (mul 10 $index) }}
{{- if gt (int $.Values.replicas) 1 }}
replication{{ $suffix }}: {{ add 10912 (mul 10 $index) }}
{{- end }}
{{- end }}
{{- end }}

{{/* Helm reads numbers as floats, and would print a large one with an exponent unless it goes through JSON. */}}
{{- define "rocketmq.brokerConf" -}}
metricsPromExporterHost={{ .Values.config.metricsPromExporterHost | default (include "rocketmq.listenAddress" .) }}
{{- range $key, $value := omit .Values.config "metricsPromExporterHost" }}
{{ $key }}={{ if kindIs "string" $value }}{{ replace "\\" "\\\\" $value }}{{ else }}{{ toJson $value }}{{ end }}
{{- end }}
{{- if and (.Values.backup).schedule (not (hasKey .Values.config "backupMaxAgeHours")) }}
backupMaxAgeHours=26
{{- end }}
{{ end }}

{{/* The file for `apply`; empty if nothing is declared. */}}
{{- define "rocketmq.declaration" -}}
{{- with .Values.apply.declaration }}{{ toYaml . }}{{ else }}{{ .Values.apply.file }}{{ end }}
{{- end }}

{{/* What all pods have in common. */}}
{{- define "rocketmq.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
{{- if .Values.platformAssignsIds }}
securityContext: {{ omit .Values.podSecurityContext "runAsUser" "runAsGroup" "fsGroup" | toJson }}
{{- else }}
securityContext: {{ toJson .Values.podSecurityContext }}
{{- end }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets: {{ toJson . }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{ toJson . }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{ toJson . }}
{{- end }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- end }}

{{- define "rocketmq.container" -}}
{{- $repository := required "set image.repository: build docker/Dockerfile, and push it to your registry" .Values.image.repository -}}
image: "{{ $repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext: {{ toJson .Values.securityContext }}
terminationMessagePolicy: FallbackToLogsOnError
{{- end }}

{{/* With these, a command reaches the nodes. */}}
{{- define "rocketmq.clusterEnv" -}}
- name: NAMESRV_ADDR
  value: {{ include "rocketmq.namesrvAddr" . | quote }}
{{- if include "rocketmq.tlsSecret" $ }}
- name: ROCKETMQ_TLS_CA
  value: /etc/rocketmq/tls/ca.crt
{{- end }}
{{- end }}

{{/* With these, every command reaches the nodes as the administrator. */}}
{{- define "rocketmq.clientEnv" -}}
{{ include "rocketmq.clusterEnv" . }}
{{- with .Values.auth }}
{{- if include "rocketmq.authSecret" $ }}
- name: ROCKETMQ_ACCESS_KEY
  value: {{ quote .adminUser }}
- name: ROCKETMQ_SECRET_KEY
  valueFrom:
    secretKeyRef: { name: {{ include "rocketmq.authSecret" $ | quote }}, key: {{ quote .adminPasswordKey }} }
{{- end }}
{{- end }}
{{- end }}

{{/* The volume `tls` of a client, without the nodes' private key. */}}
{{- define "rocketmq.caVolume" -}}
- name: tls
  secret:
    secretName: {{ include "rocketmq.tlsSecret" $ | quote }}
    items:
      - { key: {{ quote .Values.tls.caKey }}, path: ca.crt }
{{- end }}

{{/* The name of a CronJob has at most 52 characters. */}}
{{- define "rocketmq.backupName" -}}
{{ include "rocketmq.name" . | trunc 45 | trimSuffix "-" }}-backup
{{- end }}

{{/* A location of backups, as the commands take it. */}}
{{- define "rocketmq.backupLocation" -}}
{{ if not (hasPrefix "s3://" .) }}/backup/{{ end }}{{ . }}
{{- end }}

{{/* With these, `backup` and `restore` reach the backups. It takes .Values.backup. */}}
{{- define "rocketmq.backupEnv" -}}
{{- if .encryption.existingSecret }}
- name: ROCKETMQ_BACKUP_KEY
  valueFrom:
    secretKeyRef: { name: {{ quote .encryption.existingSecret }}, key: {{ quote .encryption.key }} }
{{- end }}
{{- with .s3.region }}
- { name: AWS_REGION, value: {{ quote . }} }
{{- end }}
{{- with .s3.endpoint }}
- { name: AWS_ENDPOINT_URL_S3, value: {{ quote . }} }
{{- end }}
{{- with .extraEnv }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/* The values under `upgrade`. `helm upgrade --reuse-values` passes no defaults that the release's chart did not have. */}}
{{- define "rocketmq.upgrade" -}}
{{- $given := .Values.upgrade | default dict -}}
hooks: {{ dig "hooks" true $given }}
repair: {{ dig "repair" false $given }}
waitSeconds: {{ dig "waitSeconds" 60 $given }}
{{- end }}

{{/* In a repair Kubernetes replaces no pod by itself, because before 1.37 it would begin with one that serves. */}}
{{- define "rocketmq.updateStrategy" -}}
{{ ternary "OnDelete" "RollingUpdate" (include "rocketmq.upgrade" . | fromYaml).repair }}
{{- end }}

{{- define "rocketmq.listenAddress" -}}
{{ if eq (toString .Values.ipFamily) "IPv6" }}::{{ else }}0.0.0.0{{ end }}
{{- end }}

{{/* In a dual-stack cluster, a Service must have the family on which the nodes listen. */}}
{{- define "rocketmq.ipFamilies" -}}
{{- with .Values.ipFamily }}ipFamilies: [{{ . }}]{{ end }}
{{- end }}

{{/* The start of the spec of a Service for clients outside. It takes Values, the values of the `service`, and its default `type`. */}}
{{- define "rocketmq.outsideService" -}}
{{- $type := .service.type | default .type }}
{{- if and (eq $type "LoadBalancer") .Values.allowUnsecured (not .Values.auth.existingSecret) (not .service.loadBalancerSourceRanges) }}
{{- fail "a LoadBalancer would give everybody full access: set auth.existingSecret, or the Service's loadBalancerSourceRanges" }}
{{- end }}
{{- if and .service.nodePort (eq $type "ClusterIP") }}
{{- fail "a Service's nodePort needs the type NodePort or LoadBalancer" }}
{{- end -}}
type: {{ $type }}
{{- range $key, $value := pick .service "externalTrafficPolicy" "loadBalancerClass" "loadBalancerSourceRanges" }}
{{- if $value }}
{{ $key }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{ include "rocketmq.ipFamilies" . }}
{{- end }}
