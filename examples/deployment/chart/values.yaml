# docs/operate/kubernetes.md has a complete example. values.schema.json refuses the names that this file does not have.

image:
  # Required. Build docker/Dockerfile, and push it to your registry.
  repository: ''
  # By default the chart's appVersion.
  tag: ''
  pullPolicy: IfNotPresent
  # Such as [{ name: registry }].
  pullSecrets: []

# 3 is a cluster in which any one node may fail, and 1 a single broker. An upgrade cannot change it.
replicas: 3
# The number of masters, up to 8. More than 1 needs three nodes. An upgrade can raise it, but not lower it.
# Choose 3 for Apache's remoting clients: with one master, their sends fail for up to 30 s after a crash of its pod. Each group takes
# its own memory and ports, and adding groups later moves ordering keys.
replicaGroups: 1

# Clients and nodes reach a pod as <name>-0.<name>.<namespace>.svc.<clusterDomain>. The name is by default that of the release.
fullnameOverride: ''
clusterDomain: cluster.local
# Set IPv6 where the pods have only IPv6 addresses, or have them first. Otherwise the nodes listen on IPv4.
ipFamily: ''

# One address for this package's clients and commands outside the cluster: the Service <name>-tunnel, or `kubectl port-forward`.
tunnel:
  enabled: false
  # It also takes nodePort, annotations, externalTrafficPolicy, loadBalancerClass and loadBalancerSourceRanges.
  service:
    # ClusterIP, NodePort or LoadBalancer.
    type: ClusterIP

# An address for each pod, for Apache's remoting clients outside the cluster: the Services <name>-0-outside and so on.
outside:
  # Naming one turns it on. Clients reach a pod as <name>-0.<domain>, which must resolve to its Service.
  domain: ''
  # It also takes annotations, externalTrafficPolicy, loadBalancerClass and loadBalancerSourceRanges.
  service:
    # LoadBalancer, or ClusterIP where that is routed to the clients.
    type: LoadBalancer

# The HTTP gateway: the Deployment and the Service <name>-gateway, on port 9878. Each caller sends its own user and password.
gateway:
  enabled: false
  replicas: 2
  tls:
    # A Secret with tls.crt and tls.key. Naming one turns HTTPS on. Restart the gateway's pods when it is renewed.
    existingSecret: ''
  # The origins whose web pages may call it, such as https://shop.example.com.
  origins: []
  # Without HTTPS, the names under which it is called besides those of its Service, such as the host of an Ingress.
  hostNames: []
  # It takes the same values as tunnel.service.
  service:
    type: ClusterIP
  # Further flags of `rocketmq-native gateway`, such as --gateway-max-polls=20000.
  extraArgs: []
  resources:
    requests: { cpu: 250m, memory: 256Mi }
    limits: { memory: 1Gi }

# The settings of broker.conf (docs/reference/settings.md). The chart sets addresses, ports, the data directory and credentials itself.
config:
  # It identifies the queues to clients, so never change it after the first start.
  brokerName: broker-a
  flushDiskType: SYNC_FLUSH

# Further flags of `rocketmq-native broker`, such as --log-level=debug.
extraArgs: []
# Further variables of the broker, in the form of a container's `env`.
extraEnv: []

# The volume of each node. Kubernetes refuses to change these values later. The volumes outlive the release.
storage:
  size: 100Gi
  # By default the cluster's default class.
  className: ''

# The nodes require TLS and users, and the chart generates the Secrets that `tls` and `auth` do not name.
# With true it generates none, so the nodes have TLS and users only if those values name a Secret.
allowUnsecured: false

tls:
  # A Secret with tls.crt, tls.key and the CA's certificate. By default <name>-generated-tls.
  # The certificate must be valid for *.<name>.<namespace>.svc.<clusterDomain>, and for gRPC clients also without the "*.".
  # Clients outside need their own names in it too.
  existingSecret: ''
  caKey: ca.crt
  # `permissive` also accepts plain connections.
  mode: enforcing

auth:
  # A Secret with the two passwords below. By default <name>-generated-auth.
  existingSecret: ''
  # The first super user. The apply Job, the backups and commands in `kubectl exec` act as this user.
  adminUser: admin
  adminPasswordKey: admin-password
  # The user as which the nodes sign their requests to each other.
  nodesUser: nodes
  nodesPasswordKey: nodes-password

# After each install and upgrade, a Job runs `rocketmq-native apply` (docs/operate/apply.md), if something is declared.
apply:
  # Topics, groups, users, quotas and schedules. In a subchart use `file`, because Helm 4 drops a parent chart's nulls.
  declaration: {}
  # Or the text of such a file, from --set-file apply.file=cluster.yaml. Errors then name the lines of that file.
  file: ''
  # The Secret for each `password: { env: NAME }`, such as SHOP_PASSWORD: { name: shop, key: password }.
  passwords: {}
  # Lets it delete what is declared absent, and make changes that drop messages.
  allowDeletions: false
  # How long the Job may take, including its wait for the nodes.
  timeoutSeconds: 600
  resources:
    requests: { cpu: 100m, memory: 256Mi }
    limits: { memory: 256Mi }

# A CronJob runs `rocketmq-native backup` (docs/operate/backup.md), if there is a schedule. `restore` reaches its backups with these values too.
backup:
  # s3://bucket/prefix, or the name of a directory on existingClaim. Give each release its own.
  location: ''
  # A PersistentVolumeClaim for a location that is not on S3. With `restore`, all pods mount it, so it needs ReadWriteMany.
  existingClaim: ''
  # Such as '0 3 * * *'. A backup is overdue after 26 hours. For a schedule that skips days, set config.backupMaxAgeHours.
  schedule: ''
  # Of the schedule.
  timeZone: Etc/UTC
  # Older snapshots are removed after each backup. '' keeps all.
  keep: 14d
  encryption:
    # A Secret with the output of `rocketmq-native backup-key`. Naming one turns encryption on. Keep a copy outside the cluster.
    existingSecret: ''
    key: backup-key
  s3:
    # A Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. All its keys become variables.
    existingSecret: ''
    region: ''
    # The URL of a service other than AWS's.
    endpoint: ''
  # An existing ServiceAccount with a role for the bucket, in place of s3.existingSecret. With `restore`, the brokers' pods use it too.
  serviceAccountName: ''
  # Further variables, in the form of a container's `env`.
  extraEnv: []
  # A run is stopped after this time, so that one that hangs does not hold up the next.
  timeoutSeconds: 21600
  resources:
    requests: { cpu: 250m, memory: 256Mi }
    limits: { memory: 512Mi }

# Starts a new release from a backup. It never changes a volume with data, and never restores into a cluster that exists.
restore:
  enabled: false
  # A number, a store or a time in UTC, as for `restore --snapshot`. By default the newest complete snapshot.
  # Quote a number, or use --set-string, because YAML would read 0000012 as octal.
  snapshot: ''
  # By default backup.location. Name another to start a copy of a cluster that still takes backups there.
  location: ''

# Before a pod stops, it hands over its masters and waits at most this long for its clients to move.
# Its grace period is 60 s longer, for the requests in flight and the last flush.
drainTimeoutSeconds: 60

upgrade:
  # A Job refuses an upgrade while a pod is down. It needs a Role, which the chart creates for the time of the upgrade.
  hooks: true
  # How long that Job waits for all pods to be ready.
  waitSeconds: 60
  # Upgrades although a pod is down, and replaces only the pods that you delete. Unset it when all are ready.
  repair: false

# Lets evictions take one of three pods at a time. A single node has no budget, because that could only block them for good.
podDisruptionBudget:
  enabled: true

# The page cache counts toward the memory limit, and serves consumers that are behind. There is no CPU limit, because a throttled
# master can miss its heartbeats.
resources:
  requests: { cpu: 1, memory: 2Gi }
  limits: { memory: 2Gi }

# Leaves runAsUser, runAsGroup and fsGroup out of all pods, for a platform such as OpenShift that assigns them itself.
platformAssignsIds: false
# These two pass the Pod Security level `restricted`.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  # Otherwise each start would visit every file of the store.
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }

antiAffinity:
  # `required` keeps a pod pending rather than put two in one place. `preferred` and `none` suit a test cluster.
  mode: required
  # topology.kubernetes.io/zone spreads the pods over zones.
  topologyKey: kubernetes.io/hostname

# These apply to the pods of the Jobs and the gateway too.
nodeSelector: {}
tolerations: []
priorityClassName: ''

# These apply only to the brokers' pods.
podLabels: {}
podAnnotations: {}

monitoring:
  # These two need the Prometheus Operator. The labels are those by which your Prometheus selects them.
  podMonitor:
    enabled: false
    interval: 30s
    labels: {}
  # The rules of files/alerts.yaml. They cover all brokers that a Prometheus scrapes, so enable them in one release only.
  alerts:
    enabled: false
    labels: {}
  # files/grafana-board.json in a ConfigMap, with the label that Grafana's sidecar looks for.
  dashboard:
    enabled: false
    labels: { grafana_dashboard: '1' }
