# A broker for clients on this machine, and Apache's dashboard at http://127.0.0.1:8080:
#
#   docker compose -f docker/compose.yaml up --wait
#
# For clients on other machines, set ADVERTISE=mq.example and LISTEN=0.0.0.0.

# Compose would name the project, and so the volumes, after this folder.
name: rocketmq-native

services:
  broker:
    build: { context: .., dockerfile: docker/Dockerfile }
    image: rocketmq-native
    environment:
      ADVERTISE: ${ADVERTISE:-127.0.0.1}
    ports:
      - '${LISTEN:-127.0.0.1}:9876:9876'
      - '${LISTEN:-127.0.0.1}:10911:10911'
      - '${LISTEN:-127.0.0.1}:10909:10909' # for Java clients up to 4.5.0
      - '${LISTEN:-127.0.0.1}:8081:8081' # gRPC
      - '127.0.0.1:8080:8080' # of the dashboard
    volumes:
      - data:/data
    restart: unless-stopped
    stop_grace_period: 1m

  dashboard:
    image: apacherocketmq/rocketmq-dashboard:2.1.0
    # In the broker's network namespace, the advertised address works for the dashboard too.
    network_mode: service:broker
    environment:
      JAVA_OPTS: -Drocketmq.namesrv.addr=127.0.0.1:9876 -Dserver.port=8080
    depends_on:
      broker:
        condition: service_healthy

volumes:
  data:
