#!/usr/bin/env bash
# Builds the image, starts it with compose, and sends and receives a message from outside the container. Needs Docker.
set -euo pipefail
cd "$(dirname "$0")/../docker"

client() { docker run --rm --network host rocketmq-native rocketmq-native "$@"; }

docker compose up --build --wait broker
trap 'docker compose down --volumes' EXIT
client send -t Greetings hello
client consume -t Greetings --from-first --count 1 | grep hello
docker compose stop broker
docker compose logs broker | grep 'everything is on disk'
