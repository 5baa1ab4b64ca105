# For `docker compose up` in the root of a clone.
include:
  - docker/compose.yaml
