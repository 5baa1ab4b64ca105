apiVersion: v2
name: rocketmq-native
description: A RocketMQ name server and broker with no JVM, as one node or as three with automatic failover
type: application
version: 0.9.0
appVersion: 0.9.0
kubeVersion: '>=1.27.0-0'
home: https://github.com/rocketmq-native/rocketmq-native/blob/main/docs/operate/kubernetes.md
