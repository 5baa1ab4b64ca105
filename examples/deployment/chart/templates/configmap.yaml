apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "rocketmq.name" . }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "rocketmq.labels" . | nindent 4 }}
data:
  broker.conf: | {{- include "rocketmq.brokerConf" . | trim | nindent 4 }}
  {{- with include "rocketmq.declaration" . }}
  declaration.yaml: {{ toJson . }}
  {{- end }}
