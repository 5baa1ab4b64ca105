apiVersion: v1
kind: Service
metadata:
  name: {{ include "rocketmq.name" . }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "rocketmq.labels" . | nindent 4 }}
spec:
  # Headless: clients and peers connect to individual pods.
  clusterIP: None
  {{- include "rocketmq.ipFamilies" . | nindent 2 }}
  # A pod gets in sync only if its peers resolve it, and it serves its clients while it is being drained.
  publishNotReadyAddresses: true
  selector: {{- include "rocketmq.selector" . | nindent 4 }}
  ports:
    {{- range $name, $port := include "rocketmq.ports" . | fromYaml }}
    - { name: {{ $name }}, port: {{ $port }} }
    {{- end }}
