# Prometheus alert rules for brokers that are scraped as the job "rocketmq". Adjust the thresholds to your workload.
groups:
  - name: rocketmq
    rules:
      - alert: RocketMQBrokerDown
        expr: up{job="rocketmq"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Broker {{ $labels.instance }} is unreachable.

      # A pod that is pending has no address, and so no `up`. Only the chart's instances, <namespace>/<pod>, are sure to return.
      - alert: RocketMQBrokerMissing
        expr: |
          group by (instance) (max_over_time(up{job="rocketmq",instance=~".+/.+"}[1d]))
            unless group by (instance) (up{job="rocketmq"})
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: The pod of broker {{ $labels.instance }} is pending or gone.

      - alert: RocketMQServiceStalled
        expr: rocketmq_service_stalled == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The {{ $labels.service }} service of {{ $labels.instance }} is stalled. The broker's log has the cause.

      # This counter has no sample until its first increment, which increase() alone would miss.
      - alert: RocketMQMessagesDropped
        expr: |
          increase(rocketmq_dropped_messages_total[15m]) > 0
            or (rocketmq_dropped_messages_total > 0 unless rocketmq_dropped_messages_total offset 15m)
        labels: { severity: critical }
        annotations:
          summary: Broker {{ $labels.instance }} dropped acknowledged messages for {{ $labels.topic }}.

      - alert: RocketMQStoreDamaged
        expr: sum without (state) (rocketmq_damaged_places) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Broker {{ $labels.instance }} has damaged messages of which it has found no good copy.

      - alert: RocketMQStoreRepaired
        expr: increase(rocketmq_repairs_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: Broker {{ $labels.instance }} has repaired damage in its store. Check its disk.

      - alert: RocketMQMessagesExpired
        expr: max by (cluster, node_id, consumer_group, topic) (rocketmq_consumer_expired_messages) > 0
        labels: { severity: critical }
        annotations:
          summary: Retention deleted messages in {{ $labels.topic }} before {{ $labels.consumer_group }} consumed them.

      - alert: RocketMQConsumerLag
        expr: |
          max by (cluster, consumer_group, topic) (rocketmq_consumer_lag_latency_milliseconds{is_system="false"}) > 300000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Group {{ $labels.consumer_group }} is more than 5 minutes behind on {{ $labels.topic }}.

      # This counter also has no sample until its first increment.
      - alert: RocketMQDeadLetters
        expr: |
          increase(rocketmq_send_to_dlq_messages_total[15m]) > 0
            or (rocketmq_send_to_dlq_messages_total > 0 unless rocketmq_send_to_dlq_messages_total offset 15m)
        labels: { severity: warning }
        annotations:
          summary: Group {{ $labels.consumer_group }} has new dead letters. List them with "rocketmq-native dlq".

      - alert: RocketMQSlowFlush
        expr: |
          rate(rocketmq_storage_flush_latency_milliseconds_sum[5m])
            / rate(rocketmq_storage_flush_latency_milliseconds_count[5m]) > 1000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Disk flushes on {{ $labels.instance }} take more than a second on average.

      - alert: RocketMQDiskNotWritable
        expr: rocketmq_send_obstacle{cause="disk"} == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Broker {{ $labels.instance }} cannot write to its disk. Run "rocketmq-native doctor".

      # From 10 points below the limit. Both are whole percents.
      - alert: RocketMQDiskFilling
        expr: rocketmq_disk_used_ratio >= rocketmq_disk_limit_ratio - 0.105
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The disk of broker {{ $labels.instance }} is {{ $value | humanizePercentage }} full.

      - alert: RocketMQDiskFull
        expr: rocketmq_disk_used_ratio >= rocketmq_disk_limit_ratio
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The disk of broker {{ $labels.instance }} has reached its limit, and will soon refuse sends.

      - alert: RocketMQGroupFillsDisk
        expr: rocketmq_consumer_held_bytes > on (instance, node_id) group_left rocketmq_disk_available_bytes / 4
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: Group {{ $labels.consumer_group }} keeps {{ $value | humanize1024 }}B of {{ $labels.topic }} on the disk.

      - alert: RocketMQCertificateExpires
        expr: rocketmq_certificate_expiry_timestamp_seconds - time() < 21 * 86400
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.file }} of broker {{ $labels.instance }} expires in {{ $value | humanizeDuration }}.'

      # The broker's setting backupMaxAgeHours decides. Only masters count, because a slave may have missed the last backup.
      - alert: RocketMQBackupOverdue
        expr: max by (cluster, node_id) (rocketmq_backup_overdue_seconds unless rocketmq_broker_id != 0) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The backup of broker {{ $labels.node_id }} is overdue by {{ $value | humanizeDuration }}.

      # A scrape may take 10 s, and its samples have the time of its start.
      - alert: RocketMQClockSkew
        expr: abs(rocketmq_clock_seconds - timestamp(rocketmq_clock_seconds)) > 10 or rocketmq_clock_error_seconds != 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The clock of broker {{ $labels.instance }} is wrong by {{ $value | humanizeDuration }}.

      - alert: RocketMQMixedVersions
        expr: count by (cluster) (count by (cluster, version) (rocketmq_build_info)) > 1
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: The brokers of cluster {{ $labels.cluster }} run different versions. Run "rocketmq-native doctor".

  # Only replicated brokers have these metrics. Replicas share the node_id label, which is their brokerName.
  - name: rocketmq-replication
    rules:
      - alert: RocketMQNoMaster
        expr: min by (cluster, node_id) (abs(rocketmq_broker_id)) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Broker {{ $labels.node_id }} has no master and does not accept sends.

      # Replace 3 with your number of replicas.
      - alert: RocketMQUnderReplicated
        expr: rocketmq_in_sync_replicas < 3 and rocketmq_broker_id == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Broker {{ $labels.node_id }} has only {{ $value }} in-sync replicas.

      - alert: RocketMQReplicationLag
        expr: rocketmq_replication_lag_seconds > 60
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} is {{ $value | humanizeDuration }} behind the master of {{ $labels.node_id }}.'

      # A slave has the cause "not_master", which is normal.
      - alert: RocketMQSendsNotAccepted
        expr: rocketmq_send_obstacle{cause="too_few_replicas"} == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Broker {{ $labels.node_id }} has too few replicas to acknowledge sends.

      # Every broker reports every controller and replica, so these fire even if the node itself cannot be scraped.
      - alert: RocketMQControllerNotVoting
        expr: max by (cluster, controller) (rocketmq_controller_state{state!~"leader|follower"})
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: Controller {{ $labels.controller }} does not vote. Run "rocketmq-native doctor", and stop no other node.

      - alert: RocketMQNoControllerLeader
        expr: |
          max by (cluster, node_id) (rocketmq_controller_state)
            unless max by (cluster, node_id) (rocketmq_controller_state{state="leader"})
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The controllers of broker {{ $labels.node_id }} have no leader, so no master can be elected.

      - alert: RocketMQReplicaDown
        expr: max by (cluster, node_id, replica_id, replica) (rocketmq_replica_alive) == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: Replica {{ $labels.replica_id }} of broker {{ $labels.node_id }} ({{ $labels.replica }}) is down.
