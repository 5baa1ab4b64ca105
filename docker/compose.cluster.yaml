# Three nodes with TLS and users, of which any one may fail (docs/operate/cluster.md):
#
#   docker compose -f docker/compose.cluster.yaml up --build --wait
#   docker compose -f docker/compose.cluster.yaml logs mq1                                # how to connect
#   docker compose -f docker/compose.cluster.yaml exec mq1 cat /data/security/client.env  # the administrator and its password
#
# To upgrade, repeat this for each node; it returns when the next may follow:
#
#   docker compose -f docker/compose.cluster.yaml up --build --wait mq1
#
# With REPLICA_GROUPS=3 in the environment or in docker/.env, every node is a master (docs/operate/replica-groups.md). Set it for each command.
# Choose that for Apache's remoting clients, whose sends otherwise fail for up to 30 s after a crash of the master (docs/operate/cluster.md).
#
# Clients join this network and use namesrvAddr 'mq1:9876;mq2:9876;mq3:9876'. gRPC clients use port 8081 (docs/develop/grpc.md).

# Compose would name the project, and so the volumes, after this folder.
name: rocketmq-native

x-node: &node
  build: { context: .., dockerfile: docker/Dockerfile }
  environment:
    # Only for volumes with the data of an open cluster: --allow-unsecured, or --secrets=/secrets/cluster for all nodes at once.
    SECURITY: ${SECURITY:-}
  # A new node copies the secrets, and stays secure. On SIGTERM a node hands its masters over, and waits up to --drain-timeout for Apache's clients.
  command:
    - sh
    - -c
    - |
      [ -e /data/commitlog ] || : $${SECURITY:=--secrets=/secrets/cluster}
      exec rocketmq-native broker $$SECURITY --peers mq1,mq2,mq3 --replica-groups ${REPLICA_GROUPS:-1} --grpc-port 8081 --data /data --drain-timeout 60s
  depends_on:
    secrets: { condition: service_completed_successfully }
  # Healthy means "in sync, and the next node may be stopped", so while one node is down, none is. The nodes must not depend on
  # each other's health to start.
  healthcheck:
    test: [CMD, sh, -c, '[ ! -e /data/security/client.env ] || . /data/security/client.env; exec rocketmq-native ready']
    interval: 10s
    timeout: 10s
    start_period: 5m
  restart: unless-stopped
  stop_grace_period: 90s

services:
  secrets:
    build: { context: .., dockerfile: docker/Dockerfile }
    command: [rocketmq-native, secrets, 'mq1,mq2,mq3', --out, /secrets/cluster]
    healthcheck: { disable: true }
    volumes: [secrets:/secrets]
  mq1:
    <<: *node
    volumes: [mq1:/data, secrets:/secrets:ro]
  mq2:
    <<: *node
    volumes: [mq2:/data, secrets:/secrets:ro]
  mq3:
    <<: *node
    volumes: [mq3:/data, secrets:/secrets:ro]

volumes:
  secrets:
  mq1:
  mq2:
  mq3:
