# Every replica runs all modules. README.md explains how to create the secrets and start the program.
# "new deploy --force" replaces this file, so put your own changes into compose.override.yaml.
name: holon

x-logging: &logging {driver: json-file, options: {max-size: 10m, max-file: "3"}}

x-replica: &replica
  image: ${COMPOSE_PROJECT_NAME} # so that two deployments on one host never run each other's builds
  pull_policy: never
  restart: unless-stopped
  stop_grace_period: 75s # a stop takes up to 60 s after HOLON_LB_GRACE
  read_only: true
  volumes: [/data] # for temporary files, such as uploads; on a tmpfs they would count as memory
  mem_limit: 512m
  logging: *logging
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

services:
  holon:
    <<: *replica
    build:
      context: "../../.."
      dockerfile: "configs/examples/deploy/Dockerfile"
      labels: ["com.docker.compose.project=${COMPOSE_PROJECT_NAME}"] # update.sh needs this label, which Compose 2.37 and 2.38 leave out
    command: [run, --listen, auto, --join, holon-peers]
    scale: 3
    environment:
      HOLON_DATA_DIR: /data
      HOLON_HEALTH_ADDR: ":8081"
      HOLON_HTTP_ADDR: ":8080"
      HOLON_LB_GRACE: 5s
      # Docker's networks use these private ranges. They can be trusted, because only the proxy publishes a port.
      HOLON_GATEWAY_TRUSTED_PROXIES: 10.0.0.0/8,172.16.0.0/12,192.168.0.0/16
      HOLON_DATABASE_CONNECTIONS: "8"
      # Old replicas end only when the new ones are healthy. So a migration that breaks them must stop their writes instead of waiting.
      HOLON_DATABASE_STOP_OLDER: "true"
      HOLON_ACCEPT: # update.sh sets it from --accept
      HOLON_CLUSTER_SECRET_FILE: /run/secrets/cluster-secret
      HOLON_DATABASE_FILE: /run/secrets/database
    secrets: [cluster-secret, database]
    networks:
      default:
        aliases: [holon-peers]
    depends_on:
      postgres: {condition: service_healthy}

  proxy:
    image: haproxy:3.2-alpine
    restart: unless-stopped
    stop_grace_period: 75s
    logging: *logging
    ports: ["127.0.0.1:8080:8080"] # plain HTTP; haproxy.cfg has the ports for TLS and for a proxy in front
    volumes: ["./haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro"]
    healthcheck:
      test: [CMD, wget, -qO, /dev/null, "http://127.0.0.1:8080/health"]
      interval: 5s
      start_period: 60s

  postgres:
    image: postgres:18
    command: [postgres, -c, max_connections=170] # for 8 old and 8 new replicas of each service
    restart: unless-stopped
    stop_grace_period: 75s
    logging: *logging
    environment:
      POSTGRES_USER: holon
      POSTGRES_PASSWORD_FILE: /run/secrets/postgres-password
    secrets: [postgres-password]
    volumes: ["postgres:/var/lib/postgresql"]
    healthcheck:
      test: [CMD, pg_isready, -h, 127.0.0.1, -U, holon]
      interval: 2s
      start_period: 60s

volumes:
  postgres:

# Compose keeps the permissions of these files, so user 65532 must be able to read them. Their folder's permissions keep other users out.
secrets:
  cluster-secret: {file: secrets/cluster-secret}
  database: {file: secrets/database}
  postgres-password: {file: secrets/postgres-password}
