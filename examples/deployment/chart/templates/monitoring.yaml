{{- $name := include "rocketmq.name" . }}
{{- $labels := include "rocketmq.labels" . | fromYaml }}
{{- with .Values.monitoring }}
{{- if .podMonitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  namespace: {{ quote $.Release.Namespace }}
  labels: {{- merge (dict) $labels .podMonitor.labels | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels: {{- include "rocketmq.selector" $ | nindent 6 }}
  podMetricsEndpoints:
    - port: metrics
      interval: {{ .podMonitor.interval }}
      relabelings:
        # The alerts know the brokers by this job.
        - { action: replace, targetLabel: job, replacement: rocketmq }
        # A pod keeps its name, but not its address.
        - action: replace
          targetLabel: instance
          sourceLabels: [__meta_kubernetes_namespace, __meta_kubernetes_pod_name]
          separator: /
{{- end }}
{{- if .alerts.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  namespace: {{ quote $.Release.Namespace }}
  labels: {{- merge (dict) $labels .alerts.labels | toYaml | nindent 4 }}
spec: {{- $.Files.Get "files/alerts.yaml" | nindent 2 }}
{{- end }}
{{- if .dashboard.enabled }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-dashboard
  namespace: {{ quote $.Release.Namespace }}
  labels: {{- merge (dict) $labels .dashboard.labels | toYaml | nindent 4 }}
data:
  rocketmq-native.json: | {{- $.Files.Get "files/grafana-board.json" | nindent 4 }}
{{- end }}
{{- end }}
