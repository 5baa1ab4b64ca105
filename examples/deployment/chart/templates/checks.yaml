{{- /* Refuses what values.schema.json cannot express or explain. It renders nothing. */}}
{{- $name := include "rocketmq.name" . }}
{{- $replicas := int .Values.replicas }}
{{- $groups := int .Values.replicaGroups }}

{{- if not (regexMatch "^[a-z]([-a-z0-9]{0,50}[a-z0-9])?$" $name) }}
{{- fail (printf "%s cannot name a Service and its pods: set fullnameOverride to at most 52 small letters, digits and dashes, with a letter first" $name) }}
{{- end }}
{{- if and (eq $replicas 1) (gt $groups 1) }}
{{- fail "replicaGroups above 1 needs replicas: 3" }}
{{- end }}
{{- if eq .Values.auth.adminUser .Values.auth.nodesUser }}
{{- fail "auth.adminUser and auth.nodesUser must differ" }}
{{- end }}

{{- $secrets := list "initAuthenticationUser" "innerClientAuthenticationCredentials" "namesrvCredentials" }}
{{- $own := list "bindAddress" "brokerIP1" "brokerIP2" "listenPort" "haListenPort" "grpcPort" "metricsPromExporterPort" "metricsExporterType" "storePathRootDir" "namesrvAddr" "controllerAddr" "enableControllerMode" }}
{{- range $key, $_ := .Values.config }}
{{- if or (has $key $secrets) (hasSuffix "Password" $key) }}
{{- fail (printf "config.%s would put a password into a ConfigMap: use auth.existingSecret, or a Secret in extraEnv" $key) }}
{{- else if has $key $own }}
{{- fail (printf "config.%s cannot be set, because the chart chooses the addresses, the ports and the data directory" $key) }}
{{- end }}
{{- end }}

{{- if and .Values.apply.declaration .Values.apply.file }}
{{- fail "set either apply.declaration or apply.file" }}
{{- end }}
{{- /* Helm 4 removes the nulls from the values.yaml of a parent chart. An empty section is the only trace of that. */}}
{{- range $section, $entries := .Values.apply.declaration }}
{{- if and (not $entries) (kindIs "map" $entries) (contains "/charts/" $.Template.BasePath) }}
{{- fail (printf "apply.declaration.%s is empty, and Helm drops a subchart's entries that are null: write each as {}, or put the declaration as text into apply.file" $section) }}
{{- end }}
{{- end }}
{{- $declared := include "rocketmq.declaration" . | fromYaml }}
{{- if hasKey $declared "Error" }}
{{- fail "apply.file is not a YAML or JSON map: `rocketmq-native apply --dry-run` names the line" }}
{{- end }}
{{- if and $declared.users (not (include "rocketmq.authSecret" $)) }}
{{- fail "users are declared, but nobody would be asked for a password: set auth.existingSecret" }}
{{- end }}
{{- range $user, $entry := $declared.users }}
{{- if and (kindIs "map" $entry) (hasKey $entry "password") }}
{{- if not (and (kindIs "map" $entry.password) (hasKey $.Values.apply.passwords (toString $entry.password.env))) }}
{{- fail (printf "the password of user %s must be { env: NAME }, with a Secret for NAME in apply.passwords" $user) }}
{{- end }}
{{- end }}
{{- end }}

{{- /* `helm upgrade --reuse-values` passes neither `backup` nor `restore` if the release had no such values. */}}
{{- $locations := list }}
{{- with (.Values.backup).schedule }}
{{- $locations = append $locations (required "backup.schedule needs backup.location" $.Values.backup.location) }}
{{- $runsDaily := regexMatch "^(@hourly|@daily|@midnight|\\S+ +\\S+( +[*?]){3})$" (trim .) }}
{{- if not (or $runsDaily (hasKey $.Values.config "backupMaxAgeHours")) }}
{{- fail "backup.schedule may skip days: set config.backupMaxAgeHours to the hours after which a backup is overdue, such as 170 for a weekly one" }}
{{- end }}
{{- end }}
{{- if (.Values.restore).enabled }}
{{- $location := .Values.restore.location | default .Values.backup.location }}
{{- $locations = append $locations (required "restore.enabled needs backup.location or restore.location" $location) }}
{{- $passwords := include "rocketmq.authSecret" . }}
{{- if and $passwords (not .Values.auth.existingSecret) (not (lookup "v1" "Secret" .Release.Namespace $passwords)) }}
{{- fail "the users of a backup come back with their passwords, so restore.enabled needs those in auth.existingSecret" }}
{{- end }}
{{- else if or (.Values.restore).snapshot (.Values.restore).location }}
{{- fail "restore.snapshot and restore.location need restore.enabled, or the nodes would start empty" }}
{{- end }}
{{- range $locations }}
{{- if not (or (hasPrefix "s3://" .) $.Values.backup.existingClaim) }}
{{- fail (printf "the location %s is not s3://bucket/prefix, so it needs backup.existingClaim" .) }}
{{- end }}
{{- end }}

{{- /* `helm template` and Argo CD look nothing up, so files/upgrade-hooks.mjs repeats these checks. */}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $had := dig "spec" "selector" "matchLabels" "rocketmq-native/nodes" $replicas . | int }}
{{- if ne $had $replicas }}
{{- fail (printf "replicas cannot change from %d to %d in an upgrade: see \"Changing the number of nodes\" in docs/operate/kubernetes-upgrades.md" $had $replicas) }}
{{- end }}
{{- /* The charts up to 0.9.0 generated no Secrets, and have no such annotation. */}}
{{- if and (include "rocketmq.generatesSecrets" $) (not (dig "metadata" "annotations" "rocketmq-native/allow-unsecured" "" .)) }}
{{- fail (printf "%s has run without users or without TLS, and its clients would be locked out: upgrade with allowUnsecured: true to keep it as it is" $name) }}
{{- end }}
{{- $hadGroups := dig "metadata" "annotations" "rocketmq-native/replica-groups" $groups . | int }}
{{- if gt $hadGroups $groups }}
{{- fail (printf "replicaGroups cannot be lowered from %d to %d, because each group has messages of its own" $hadGroups $groups) }}
{{- end }}
{{- end }}
{{- if and (eq $replicas 1) (lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-1" $name)) }}
{{- fail (printf "the volume data-%s-1 is left of three nodes: set replicas: 3, or see \"Changing the number of nodes\" in docs/operate/kubernetes-upgrades.md" $name) }}
{{- end }}
