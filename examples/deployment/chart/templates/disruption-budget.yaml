{{- if and .Values.podDisruptionBudget.enabled (gt (int .Values.replicas) 1) }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "rocketmq.name" . }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "rocketmq.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  # A pod that is catching up is not ready, but may be needed for a majority. AlwaysAllow would let it be evicted.
  unhealthyPodEvictionPolicy: IfHealthyBudget
  selector:
    matchLabels: {{- include "rocketmq.selector" . | nindent 6 }}
{{- end }}
