{{- /*
The Secrets that the values do not name. They outlive the release, as the volumes with its users do. Where `lookup` does not
work, each rendering has other secrets. So they are immutable: the API server refuses a change that would lock everybody out.
*/}}
{{- $metadata := dict "namespace" .Release.Namespace "labels" (include "rocketmq.labels" . | fromYaml) "annotations" (dict "helm.sh/resource-policy" "keep") }}
{{- $auth := include "rocketmq.authSecret" . }}
{{- if and $auth (not .Values.auth.existingSecret) }}
---
apiVersion: v1
kind: Secret
metadata: {{- merge (dict "name" $auth) $metadata | toYaml | nindent 2 }}
immutable: true
data:
  {{- with lookup "v1" "Secret" .Release.Namespace $auth }}
  {{- toYaml .data | nindent 2 }}
  {{- else }}
  {{ quote .Values.auth.adminPasswordKey }}: {{ randAlphaNum 32 | b64enc }}
  {{ quote .Values.auth.nodesPasswordKey }}: {{ randAlphaNum 32 | b64enc }}
  {{- end }}
{{- end }}
{{- $tls := include "rocketmq.tlsSecret" . }}
{{- if and $tls (not .Values.tls.existingSecret) }}
---
apiVersion: v1
kind: Secret
metadata: {{- merge (dict "name" $tls) $metadata | toYaml | nindent 2 }}
immutable: true
data:
  {{- with lookup "v1" "Secret" .Release.Namespace $tls }}
  {{- toYaml .data | nindent 2 }}
  {{- else }}
  {{- $domain := include "rocketmq.domain" . }}
  {{- $names := list $domain (printf "*.%s" $domain) }}
  {{- with (.Values.outside).domain }}{{ $names = append $names (printf "*.%s" .) }}{{ end }}
  {{- $days := 36500 }}
  {{- $ca := genCA "rocketmq-native CA" $days }}
  {{- $certificate := genSignedCert "rocketmq-native" nil $names $days $ca }}
  tls.crt: {{ b64enc $certificate.Cert }}
  tls.key: {{ b64enc $certificate.Key }}
  {{ quote .Values.tls.caKey }}: {{ b64enc $ca.Cert }}
  {{- end }}
{{- end }}
