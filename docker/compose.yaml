# A broker with TLS and users for clients on this machine, and its console at http://127.0.0.1:9877:
#
#   docker compose -f docker/compose.yaml up --wait
#   docker compose -f docker/compose.yaml logs broker                                # how to connect
#   docker compose -f docker/compose.yaml exec broker cat /data/security/client.env  # the password of `admin`, also for the console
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
      # Only for a volume with the data of an open broker: --secure or --allow-unsecured.
      SECURITY: ${SECURITY:-}
    ports:
      - '${LISTEN:-127.0.0.1}:9876:9876'
      - '${LISTEN:-127.0.0.1}:10911:10911'
      - '${LISTEN:-127.0.0.1}:10909:10909' # for Java clients up to 4.5.0
      - '${LISTEN:-127.0.0.1}:8081:8081' # gRPC
      - '127.0.0.1:9877:9877' # of the console
    volumes:
      - data:/data
    restart: unless-stopped
    stop_grace_period: 1m

  console:
    build: { context: .., dockerfile: docker/Dockerfile }
    # In the broker's network namespace, the advertised address works for the console too.
    network_mode: service:broker
    command:
      - sh
      - -c
      - |
        [ -e /data/security ] || exec rocketmq-native console --console-host 0.0.0.0 --allow-unsecured
        . /data/security/client.env
        export ROCKETMQ_CONSOLE_PASSWORD="$$ROCKETMQ_SECRET_KEY"
        exec rocketmq-native console --console-host 0.0.0.0 --console-login "$$ROCKETMQ_ACCESS_KEY"
    volumes:
      - data:/data:ro
    restart: unless-stopped
    depends_on:
      broker:
        condition: service_healthy

volumes:
  data:
