# Spreads the shop over three hosts: each has a Redis server, a Sentinel, a proxy and an instance of every service. README.md explains how.
x-hosts: &hosts
  HOST: ${HOST:?Set HOST in the file .env to the private IP address of this host}
  HOSTS: ${HOST_1:?Set HOST_1 in the file .env} ${HOST_2:?Set HOST_2 in the file .env} ${HOST_3:?Set HOST_3 in the file .env}

x-settings: &settings
  AllowedHosts: localhost;${DOMAIN};${HOST_1};${HOST_2};${HOST_3}
  services__inventory-api__http__0: http://${HOST_1}:8081
  services__inventory-api__http__1: http://${HOST_2}:8081
  services__inventory-api__http__2: http://${HOST_3}:8081
  services__orders-api__http__0: http://${HOST_1}:8080
  services__orders-api__http__1: http://${HOST_2}:8080
  services__orders-api__http__2: http://${HOST_3}:8080

x-host: &host {network_mode: host, networks: !reset null}

services:
  secrets:
    environment:
      REDIS: ${HOST_1}:26379,${HOST_2}:26379,${HOST_3}:26379,serviceName=shop
      PROXY_USER: 0

  redis: {<<: *host, environment: *hosts}

  sentinel:
    extends: {file: redis/scale.yaml, service: "redis${REDIS_CONNECTION:+-elsewhere}"}
    image: docker.io/library/redis:${REDIS_VERSION:-8.8}
    command: [sh, /shop/node, sentinel]
    restart: unless-stopped
    logging: {driver: json-file, options: {max-size: 10m, max-file: "5"}}
    security_opt: [no-new-privileges]
    mem_limit: 64m
    depends_on:
      secrets: {condition: service_completed_successfully}
    healthcheck: {test: [CMD, sh, /shop/node, cli, -e, ping], interval: 2s, timeout: 5s, start_period: 1m}
    environment: {<<: *hosts, PORT: 26379}
    network_mode: host
    volumes: [./redis:/shop:ro, ./secrets/redis:/secrets/redis:ro, sentinel:/data]

  # Each host starts only the first instances.
  orders-1:
    <<: *host
    environment:
      <<: *settings
      ASPNETCORE_URLS: http://${HOST}:8080
      ENDPOINT: ${HOST}/8080
  inventory-1:
    <<: *host
    environment: {<<: *settings, ASPNETCORE_URLS: "http://${HOST}:8081", ENDPOINT: "${HOST}/8081"}
  notifications:
    <<: *host
    environment: {<<: *settings, ASPNETCORE_URLS: "http://${HOST}:8082", ENDPOINT: "${HOST}/8082"}
  orders-2: {profiles: [unused]}
  inventory-2: {profiles: [unused]}

  proxy:
    <<: *host
    ports: !reset []
    # In the host's network, only root may listen on the ports 80 and 443. It has no other capability.
    user: "0:0"
    environment:
      METRICS_ADDRESS: ${HOST}
      INVENTORY: ${HOST_1}:8081 ${HOST_2}:8081 ${HOST_3}:8081
      ORDERS: ${HOST_1}:8080 ${HOST_2}:8080 ${HOST_3}:8080
      NOTIFICATIONS: ${HOST_1}:8082 ${HOST_2}:8082 ${HOST_3}:8082

volumes:
  sentinel:
