# Three nodes for trying skep, without the root key, TLS and backups that compose.yaml adds. They join by themselves:
#
#   docker compose -f deploy/compose/trial.yaml up --build --detach
#   docker compose -f deploy/compose/trial.yaml run --rm --no-deps --entrypoint cat form /admin/key
#
# The second command prints the operator key. The nodes answer on 127.0.0.1:7700, 7701 and 7702; their
# ids (n1, n2, n3) follow the order in which they joined.
# Peers authenticate each other by certificates; the network `peers` also keeps other hosts from the peer port.

name: skep

x-node: &node
  image: skep
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  ulimits:
    nofile: 65536
  # Longer than http.shutdown_timeout_s, so that requests in flight can complete.
  stop_grace_period: 20s
  networks: [peers]

x-joining: &joining
  <<: *node
  depends_on:
    form:
      condition: service_completed_successfully

services:
  node-a:
    <<: *node
    build:
      context: ../..
      dockerfile: deploy/docker/Dockerfile
    command: >-
      serve --data /data
      --http 0.0.0.0:7700 --advertise-http node-a:7700
      --peer 0.0.0.0:7800 --advertise-peer node-a:7800
    ports: ["127.0.0.1:7700:7700"]
    volumes: ["node-a:/data"]

  node-b:
    <<: *joining
    command: >-
      serve --data /data
      --http 0.0.0.0:7700 --advertise-http node-b:7700
      --peer 0.0.0.0:7800 --advertise-peer node-b:7800
      --join node-a:7800 --token-file /tokens/node-b
    ports: ["127.0.0.1:7701:7700"]
    volumes: ["node-b:/data", "tokens:/tokens:ro"]

  node-c:
    <<: *joining
    command: >-
      serve --data /data
      --http 0.0.0.0:7700 --advertise-http node-c:7700
      --peer 0.0.0.0:7800 --advertise-peer node-c:7800
      --join node-a:7800 --token-file /tokens/node-c
    ports: ["127.0.0.1:7702:7700"]
    volumes: ["node-c:/data", "tokens:/tokens:ro"]

  # Creates the operator key, and a join token for each further node, once. It shares the network of node-a, because
  # the first operator key can be created on loopback only.
  form:
    image: skep
    network_mode: "service:node-a"
    depends_on:
      node-a:
        condition: service_healthy
    entrypoint: ["sh", "/form.sh", "node-b", "node-c"]
    healthcheck:
      disable: true
    volumes:
      - ./form.sh:/form.sh:ro
      - admin:/admin
      - tokens:/tokens

networks:
  peers:

volumes:
  node-a:
  node-b:
  node-c:
  admin:
  tokens:
