# A three-node cluster with automatic failover. Build docker/Dockerfile, push it, and set `image` below.
# Clients in the same namespace use namesrvAddr 'mq-0.mq:9876;mq-1.mq:9876;mq-2.mq:9876'.
apiVersion: v1
kind: ConfigMap
metadata:
  name: mq
data:
  broker.conf: |
    flushDiskType=SYNC_FLUSH
    metricsPromExporterHost=0.0.0.0
---
apiVersion: v1
kind: Service
metadata:
  name: mq
spec:
  # Headless: clients and peers connect to individual pods.
  clusterIP: None
  # Nodes and clients must resolve pods that are not ready: while one of three is down, none is.
  publishNotReadyAddresses: true
  selector: { app: mq }
  ports:
    - { name: namesrv, port: 9876 }
    - { name: broker, port: 10911 }
    - { name: replication, port: 10912 }
    - { name: grpc, port: 8081 }
    - { name: metrics, port: 5557 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: mq
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: mq }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: mq
spec:
  serviceName: mq
  # Must match --peers, and cannot be changed after the first start.
  replicas: 3
  # No pod is ready before all three run, so they must not wait for each other to start.
  podManagementPolicy: Parallel
  # Replaces the next pod only when the last one is ready.
  updateStrategy: { type: RollingUpdate }
  selector:
    matchLabels: { app: mq }
  template:
    metadata:
      labels: { app: mq }
    spec:
      terminationGracePeriodSeconds: 60
      securityContext: { runAsNonRoot: true, fsGroup: 1000, fsGroupChangePolicy: OnRootMismatch }
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app: mq }
      containers:
        - name: broker
          image: registry.example/rocketmq-native:0.1.0
          command: [rocketmq-native, broker]
          args:
            - --peers=mq-0.mq,mq-1.mq,mq-2.mq
            - --advertise=$(POD_NAME).mq
            - --data=/data
            - --config=/etc/rocketmq/broker.conf
            - --grpc-port=8081
            - --metrics-port=5557
            - --log-format=json
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
          # No liveness probe: it could interrupt a long crash recovery.
          # Ready means "in sync, and the next pod may be stopped".
          readinessProbe:
            httpGet: { path: /ready, port: 5557 }
            periodSeconds: 5
            timeoutSeconds: 3
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: config, mountPath: /etc/rocketmq, readOnly: true }
      volumes:
        - name: config
          configMap: { name: mq }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 100Gi }
