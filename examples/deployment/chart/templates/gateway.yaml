{{- /* `helm upgrade --reuse-values` passes none of the defaults under `gateway` if the release's chart had none. */}}
{{- if (.Values.gateway).enabled }}
{{- $gateway := .Values.gateway }}
{{- $name := printf "%s-gateway" (include "rocketmq.name" .) }}
{{- $selector := set (include "rocketmq.selector" . | fromYaml) "app.kubernetes.io/component" "gateway" }}
{{- $service := $gateway.service | default dict }}
{{- $secret := ($gateway.tls).existingSecret }}
{{- $scheme := ternary "https" "http" (not (empty $secret)) }}
{{- if and $secret $gateway.hostNames }}
{{- fail "gateway.hostNames has no effect with gateway.tls.existingSecret: put the names into the certificate" }}
{{- end }}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "rocketmq.labels" . | nindent 4 }}
  annotations: {{ $service.annotations | default dict | toJson }}
spec:
  {{- include "rocketmq.outsideService" (dict "Values" .Values "service" $service "type" "ClusterIP") | nindent 2 }}
  selector: {{- toYaml $selector | nindent 4 }}
  ports:
    - name: {{ $scheme }}
      port: 9878
      {{- with $service.nodePort }}
      nodePort: {{ . }}
      {{- end }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "rocketmq.labels" . | nindent 4 }}
spec:
  replicas: {{ dig "replicas" 2 $gateway }}
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
  template:
    metadata:
      labels: {{- toYaml $selector | nindent 8 }}
    spec:
      {{- include "rocketmq.pod" . | nindent 6 }}
      {{- if ne .Values.antiAffinity.mode "none" }}
      # Only preferred, because an upgrade starts a new pod before it stops an old one.
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: {{ quote .Values.antiAffinity.topologyKey }}
                labelSelector: { matchLabels: {{ toJson $selector }} }
      {{- end }}
      containers:
        - name: gateway
          {{- include "rocketmq.container" . | nindent 10 }}
          command: [rocketmq-native, gateway]
          args:
            - "--gateway-host={{ include "rocketmq.listenAddress" . }}"
            {{- if $secret }}
            - --gateway-cert=/etc/rocketmq/https/tls.crt
            - --gateway-key=/etc/rocketmq/https/tls.key
            {{- else }}
            {{- $short := printf "%s.%s" $name .Release.Namespace }}
            {{- $own := list $name $short (printf "%s.svc" $short) (printf "%s.svc.%s" $short .Values.clusterDomain) }}
            {{- range concat $own ($gateway.hostNames | default list) }}
            - {{ printf "--gateway-host-name=%s" . | quote }}
            {{- end }}
            {{- end }}
            {{- if not (include "rocketmq.authSecret" .) }}
            - --allow-unsecured
            {{- end }}
            {{- range $gateway.origins }}
            - {{ printf "--gateway-origin=%s" . | quote }}
            {{- end }}
            {{- range $gateway.extraArgs }}
            - {{ quote . }}
            {{- end }}
          # It gets no password, because it acts as its callers.
          env: {{- include "rocketmq.clusterEnv" . | nindent 12 }}
          ports:
            - { name: {{ $scheme }}, containerPort: 9878 }
          readinessProbe:
            httpGet: { path: /health, port: 9878, scheme: {{ upper $scheme }} }
            periodSeconds: 5
            timeoutSeconds: 3
          livenessProbe:
            httpGet: { path: /health, port: 9878, scheme: {{ upper $scheme }} }
            timeoutSeconds: 5
            failureThreshold: 6
          # The Service still sends new connections to a pod for a moment after its deletion.
          lifecycle:
            preStop:
              exec: { command: [sleep, '5'] }
          resources: {{ $gateway.resources | default dict | toJson }}
          volumeMounts:
            {{- if include "rocketmq.tlsSecret" $ }}
            - { name: tls, mountPath: /etc/rocketmq/tls, readOnly: true }
            {{- end }}
            {{- if $secret }}
            - { name: https, mountPath: /etc/rocketmq/https, readOnly: true }
            {{- end }}
      volumes:
        {{- if include "rocketmq.tlsSecret" $ }}
        {{- include "rocketmq.caVolume" . | nindent 8 }}
        {{- end }}
        {{- if $secret }}
        - name: https
          secret: { secretName: {{ quote $secret }} }
        {{- end }}
{{- end }}
