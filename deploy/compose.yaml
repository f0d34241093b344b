# Three nodes on this machine, and Prometheus if you like.
#
#     docker build -f deploy/Containerfile -t martlet .      # takes some minutes
#     (umask 077; printf 'PASSWORD=%s\nSECRET=%s\n' $(openssl rand -hex 16) $(openssl rand -hex 32) > deploy/.env)
#     docker compose -f deploy/compose.yaml up --detach
#     docker compose -f deploy/compose.yaml exec martlet-1 martlet cluster init      # only once, for a new cluster
#     docker compose -f deploy/compose.yaml up --detach --wait
#     docker compose -f deploy/compose.yaml --profile monitoring up --detach      # and Prometheus, on port 9090
#     docker compose -f deploy/compose.yaml --profile backup up --detach          # and daily backups: docs/backups.md
#
# The console is on http://localhost:7080. Log in as `default`, with PASSWORD.
#
# From this machine, ordinary Redis clients reach the nodes on ports 6379, 6380 and 6381. Redis Cluster and Sentinel clients
# belong into the network of the containers: they are sent from one node to the other by name.

x-server: &server
  image: martlet
  restart: unless-stopped
  # A node that stops transfers leadership first.
  stop_grace_period: 30s
  read_only: true
  cap_drop: [all]
  security_opt: ["no-new-privileges:true"]
  mem_limit: 1g
  # Whether it can serve its shards. `docker compose up --wait` waits for that.
  healthcheck:
    test: [CMD, martlet, health]
    interval: 5s
    timeout: 10s
    start_period: 60s

x-settings: &settings
  MARTLET_CLUSTER_NAME: compose
  MARTLET_CLUSTER_BOOTSTRAP: manual
  MARTLET_CLUSTER_SEEDS: martlet-1:17000,martlet-2:17000,martlet-3:17000
  MARTLET_CLUSTER_SECRET: ${SECRET:?is what the servers know each other by; see the top of compose.yaml}
  MARTLET_LISTEN_ADMIN: "[::]:7080"
  MARTLET_LISTEN_SENTINEL: "[::]:26379"
  MARTLET_LISTEN_REPLICA: "[::]:6380"
  # The data memory limit, within mem_limit. The process needs the rest: docs/capacity.md, Memory.
  MARTLET_LIMITS_MAX_MEMORY: 600mb
  MARTLET_SECURITY_PASSWORD: ${PASSWORD:?is what clients must give; see the top of compose.yaml}

services:
  martlet-1:
    <<: *server
    environment: {<<: *settings, MARTLET_ADVERTISE_HOST: martlet-1, MARTLET_NODE_NAME: martlet-1}
    ports: ["127.0.0.1:6379:6379", "127.0.0.1:7080:7080"]
    volumes: ["data-1:/data"]
  martlet-2:
    <<: *server
    environment: {<<: *settings, MARTLET_ADVERTISE_HOST: martlet-2, MARTLET_NODE_NAME: martlet-2}
    ports: ["127.0.0.1:6380:6379"]
    volumes: ["data-2:/data"]
  martlet-3:
    <<: *server
    environment: {<<: *settings, MARTLET_ADVERTISE_HOST: martlet-3, MARTLET_NODE_NAME: martlet-3}
    ports: ["127.0.0.1:6381:6379"]
    volumes: ["data-3:/data"]

  backup:
    <<: *server
    profiles: [backup]
    command: [martlet-backup, every, "86400", "--connect=martlet-1:7000"]
    depends_on: {martlet-1: {condition: service_healthy}}
    healthcheck: {disable: true}
    environment:
      REDISCLI_AUTH: ${PASSWORD}
      BACKUP_DIRECTORY: /backups
      BACKUP_KEEP: ${BACKUP_KEEP:-7}
      # For S3, build the image with --build-arg WITH_RCLONE=1, and set these in .env: BACKUP_REMOTE=:s3:BUCKET/PATH
      BACKUP_REMOTE: ${BACKUP_REMOTE:-}
      RCLONE_S3_PROVIDER: ${S3_PROVIDER:-Other}
      RCLONE_S3_ENDPOINT: ${S3_ENDPOINT:-}
      RCLONE_S3_REGION: ${S3_REGION:-}
      RCLONE_S3_ACCESS_KEY_ID: ${S3_ACCESS_KEY_ID:-}
      RCLONE_S3_SECRET_ACCESS_KEY: ${S3_SECRET_ACCESS_KEY:-}
      RCLONE_S3_NO_CHECK_BUCKET: "true"
      RCLONE_CONFIG: /dev/null
    volumes: ["backups:/backups"]

  prometheus:
    profiles: [monitoring]
    image: docker.io/prom/prometheus:v2.55.1
    restart: unless-stopped
    ports: ["127.0.0.1:9090:9090"]
    volumes:
      - ./prometheus:/etc/prometheus:ro
      - prometheus:/prometheus

volumes:
  backups:
  data-1:
  data-2:
  data-3:
  prometheus:
