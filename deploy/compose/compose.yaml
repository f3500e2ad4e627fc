# The shop on one machine. README.md explains how to start and operate it.
name: shop

x-logging: &logging
  driver: json-file
  options: {max-size: 10m, max-file: "5"}

x-service: &service
  # Anyone could publish an image with the default name on Docker Hub.
  pull_policy: ${PULL_POLICY:-never}
  restart: unless-stopped
  logging: *logging
  read_only: true
  tmpfs: /tmp
  cap_drop: [ALL]
  security_opt: [no-new-privileges]
  mem_limit: ${SERVICE_MEMORY:-512m}
  pids_limit: 1000
  # A service finishes its requests before it stops.
  stop_grace_period: 40s
  depends_on:
    secrets: {condition: service_completed_successfully}
  healthcheck:
    # The image has neither curl nor wget.
    test:
      - CMD
      - bash
      - -c
      - |
        exec 3<>/dev/tcp/$$ENDPOINT
        printf "GET /health HTTP/1.0\r\nHost: localhost\r\n\r\n" >&3
        read -r _ status _ <&3
        [[ $$status = 200 ]]
    interval: 2s
    timeout: 5s
    start_period: 5m

x-settings: &settings
  AllowedHosts: localhost;${DOMAIN:?Set DOMAIN in .env to the shop's host name};inventory-1;inventory-2;orders-1;orders-2;notifications
  ASPNETCORE_FORWARDEDHEADERS_ENABLED: "true"
  # For the health check above.
  ENDPOINT: 127.0.0.1/8080
  # Lets the services notice changed passwords.
  DOTNET_USE_POLLING_FILE_WATCHER: "true"
  OTEL_EXPORTER_OTLP_ENDPOINT: ${OTEL_EXPORTER_OTLP_ENDPOINT:-}
  Metrics__Endpoint: "true"
  Redis__Durability: ${REDIS_DURABILITY:-}
  services__inventory-api__http__0: http://inventory-1:8080
  services__inventory-api__http__1: http://inventory-2:8080
  services__orders-api__http__0: http://orders-1:8080
  services__orders-api__http__1: http://orders-2:8080

services:
  # Creates the passwords before everything else starts.
  secrets:
    image: docker.io/library/redis:${REDIS_VERSION:-8.8}
    command: [sh, /shop/secrets]
    logging: *logging
    network_mode: none
    environment:
      REDIS: redis:6379
      REDIS_CONNECTION: ${REDIS_CONNECTION:-}
      LOGIN_orders: ${REDIS_LOGIN_ORDERS:-}
      LOGIN_inventory: ${REDIS_LOGIN_INVENTORY:-}
      LOGIN_notifications: ${REDIS_LOGIN_NOTIFICATIONS:-}
      PROXY_USER: 1655
    volumes: [./redis:/shop:ro, ./secrets:/secrets, ./mail:/mail, caddy:/proxy]

  # `./shop` loads each backup into this container before it relies on the backup.
  verifier:
    image: docker.io/library/redis:${REDIS_VERSION:-8.8}
    profiles: [tools]
    network_mode: none
    mem_limit: ${REDIS_MEMORY:-1g}
    # Its output is the data.
    logging: {driver: none}
    volumes: [./redis:/shop:ro]

  redis:
    extends: {file: redis/scale.yaml, service: "redis${REDIS_CONNECTION:+-elsewhere}"}
    image: docker.io/library/redis:${REDIS_VERSION:-8.8}
    command: [sh, /shop/node, server]
    restart: unless-stopped
    logging: *logging
    security_opt: [no-new-privileges]
    mem_limit: ${REDIS_MEMORY:-1g}
    stop_grace_period: 30s
    depends_on:
      secrets: {condition: service_completed_successfully}
    healthcheck:
      test: [CMD, sh, /shop/node, healthy]
      interval: 2s
      timeout: 5s
      # Loading a lot of data takes a while.
      start_period: 10m
    environment:
      PORT: 6379
      MAXMEMORY: ${REDIS_MAXMEMORY:-512mb}
    networks: [redis]
    volumes: [./redis:/shop:ro, ./secrets/redis:/secrets/redis:ro, redis:/data]

  inventory-1: &inventory
    <<: *service
    image: ${IMAGES:-aspireredis}/inventory-api:${VERSION:-latest}
    environment: *settings
    networks: [redis, web]
    volumes: [./secrets/inventory-api:/run/secrets:ro]
  inventory-2: *inventory
  orders-1: &orders
    <<: *service
    image: ${IMAGES:-aspireredis}/orders-api:${VERSION:-latest}
    environment: *settings
    networks: [redis, web]
    volumes: [./secrets/orders-api:/run/secrets:ro]
  orders-2: *orders
  notifications:
    <<: *service
    image: ${IMAGES:-aspireredis}/notifications-worker:${VERSION:-latest}
    environment:
      <<: *settings
      Mail__From: ${MAIL_FROM:?Set MAIL_FROM in the file .env to the sender of all mails}
      Mail__PickupFolder: /mail
      Mail__Smtp__Host: ${SMTP_HOST?Set SMTP_HOST in the file .env, or leave it empty to write mails to the folder mail}
      Mail__Smtp__Port: ${SMTP_PORT:-587}
      Mail__Smtp__Security: ${SMTP_SECURITY:-StartTls}
      Mail__Smtp__UserName: ${SMTP_USER:-}
    networks: [redis, web]
    volumes: [./secrets/notifications-worker:/run/secrets:ro, ./mail:/mail]

  proxy:
    image: docker.io/library/caddy:2
    restart: unless-stopped
    logging: *logging
    mem_limit: 256m
    user: "1655:1655"
    read_only: true
    tmpfs: /tmp
    cap_drop: [ALL]
    # The program in the official image does not start without this capability.
    cap_add: [NET_BIND_SERVICE]
    security_opt: [no-new-privileges]
    depends_on:
      secrets: {condition: service_completed_successfully}
    ports: ["${HTTP_PORT:-80}:80", "${HTTPS_PORT:-443}:443"]
    environment:
      GOMEMLIMIT: 200MiB
      XDG_CONFIG_HOME: /tmp
      DOMAIN: ${DOMAIN}
      INVENTORY: inventory-1:8080 inventory-2:8080
      ORDERS: orders-1:8080 orders-2:8080
      NOTIFICATIONS: notifications:8080
    networks: [web]
    volumes: [./Caddyfile:/etc/caddy/Caddyfile:ro, caddy:/data]

  prometheus:
    image: docker.io/prom/prometheus:v3.13.5
    profiles: [alerts]
    command: [--config.file=/shop/prometheus.yaml, --storage.tsdb.path=/prometheus, --storage.tsdb.retention.size=1GB]
    depends_on:
      secrets: {condition: service_completed_successfully}
    restart: unless-stopped
    logging: *logging
    read_only: true
    tmpfs: /tmp
    security_opt: [no-new-privileges]
    mem_limit: 512m
    ports: ["127.0.0.1:${PROMETHEUS_PORT:-9090}:9090"]
    networks: [web]
    volumes: [./prometheus:/shop:ro, ./secrets/prometheus:/run/secrets:ro, prometheus:/prometheus]

  collector:
    image: docker.io/otel/opentelemetry-collector:0.142.0
    profiles: [telemetry]
    restart: unless-stopped
    logging: *logging
    mem_limit: 256m
    networks: [web]
    volumes: [./collector.yaml:/etc/otelcol/config.yaml:ro]

networks:
  web:
  redis:

volumes:
  redis:
  caddy:
  prometheus:
