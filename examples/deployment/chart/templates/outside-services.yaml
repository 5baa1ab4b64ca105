{{- $name := include "rocketmq.name" . }}
{{- $selector := include "rocketmq.selector" . | fromYaml }}
{{- if (.Values.tunnel).enabled }}
{{- $service := .Values.tunnel.service | default dict }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-tunnel
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "rocketmq.labels" . | nindent 4 }}
  annotations: {{ $service.annotations | default dict | toJson }}
spec:
  {{- include "rocketmq.outsideService" (dict "Values" .Values "service" $service "type" "ClusterIP") | nindent 2 }}
  selector: {{- toYaml $selector | nindent 4 }}
  ports:
    - name: namesrv
      port: 9876
      {{- with $service.nodePort }}
      nodePort: {{ . }}
      {{- end }}
{{- end }}
{{- with $domain := (.Values.outside).domain }}
{{- $service := $.Values.outside.service | default dict }}
{{- range $index := until (int $.Values.replicas) }}
{{- $pod := printf "%s-%d" $name $index }}
{{- $host := printf "%s.%s" $pod $domain }}
{{- /* ExternalDNS reads the first key before its release 0.22, and the second from then on. */}}
{{- $record := dict "external-dns.alpha.kubernetes.io/hostname" $host "external-dns.kubernetes.io/hostname" $host }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $pod }}-outside
  namespace: {{ quote $.Release.Namespace }}
  labels: {{- include "rocketmq.labels" $ | nindent 4 }}
  annotations: {{ merge $record ($service.annotations | default dict) | toJson }}
spec:
  {{- include "rocketmq.outsideService" (dict "Values" $.Values "service" $service "type" "LoadBalancer") | nindent 2 }}
  # A pod that is being drained still forwards the requests of its clients.
  publishNotReadyAddresses: true
  selector: {{- merge (dict "statefulset.kubernetes.io/pod-name" $pod) $selector | toYaml | nindent 4 }}
  ports:
    - { name: namesrv, port: 9876, targetPort: 9877 }
    {{- range $portName, $port := include "rocketmq.ports" $ | fromYaml }}
    {{- if regexMatch "^(broker|vip)" $portName }}
    - { name: {{ $portName }}, port: {{ $port }} }
    {{- end }}
    {{- end }}
{{- end }}
{{- end }}
