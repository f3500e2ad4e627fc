# Spreads the shop over three hosts: each has a Redis server, a Sentinel, a proxy and an instance of every service. README.md explains how.
x-nodes: &nodes
  SERVERS: ${HOST_1:?Set HOST_1 in the file .env to the private IP address of the first host} ${HOST_2} ${HOST_3}
  SENTINELS: ${HOST_1} ${HOST_2:?Set HOST_2 in the file .env} ${HOST_3:?Set HOST_3 in the file .env}

x-settings: &settings
  AllowedHosts: localhost;${DOMAIN};${HOST_1};${HOST_2};${HOST_3}
  services__inventory-api__http__0: http://${HOST_1}:8081
  services__inventory-api__http__1: http://${HOST_2}:8081
  services__inventory-api__http__2: http://${HOST_3}:8081
  services__orders-api__http__0: http://${HOST_1}:8080
  services__orders-api__http__1: http://${HOST_2}:8080
  services__orders-api__http__2: http://${HOST_3}:8080

x-host: &host {network_mode: host, networks: !reset null}
x-host-1: &host-1 {<<: *host, profiles: [host-1]}
x-host-2: &host-2 {<<: *host, profiles: [host-2]}
x-host-3: &host-3 {<<: *host, profiles: [host-3]}

services:
  secrets: {network_mode: host, environment: *nodes}

  redis-1: {<<: *host-1, environment: {<<: *nodes, ADDRESS: "${HOST_1}"}}
  redis-2: {<<: *host-2, environment: {<<: *nodes, ADDRESS: "${HOST_2}"}}
  redis-3: {<<: *host-3, environment: {<<: *nodes, ADDRESS: "${HOST_3}"}}
  sentinel-1: {<<: *host-1, environment: {<<: *nodes, ADDRESS: "${HOST_1}"}}
  sentinel-2: {<<: *host-2, environment: {<<: *nodes, ADDRESS: "${HOST_2}"}}
  sentinel-3: {<<: *host-3, environment: {<<: *nodes, ADDRESS: "${HOST_3}"}}

  # Each host starts only the first instances.
  orders-1:
    <<: *host
    environment:
      <<: *settings
      ASPNETCORE_URLS: http://${HOST:?Set HOST in the file .env to the private IP address of this host}:8080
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
    environment:
      METRICS_ADDRESS: ${HOST}
      INVENTORY: ${HOST_1}:8081 ${HOST_2}:8081 ${HOST_3}:8081
      ORDERS: ${HOST_1}:8080 ${HOST_2}:8080 ${HOST_3}:8080
      NOTIFICATIONS: ${HOST_1}:8082 ${HOST_2}:8082 ${HOST_3}:8082
