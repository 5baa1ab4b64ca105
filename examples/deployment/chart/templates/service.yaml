apiVersion: v1
kind: Service
metadata:
  name: {{ include "rocketmq.name" . }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "rocketmq.labels" . | nindent 4 }}
spec:
  # Headless: clients and peers connect to individual pods.
  clusterIP: None
  # Nodes and clients must resolve pods that are not ready: while one of three is down, none is.
  publishNotReadyAddresses: true
  selector: {{- include "rocketmq.selector" . | nindent 4 }}
  ports:
    {{- range $name, $port := include "rocketmq.ports" . | fromYaml }}
    - { name: {{ $name }}, port: {{ $port }} }
    {{- end }}
