# Three nodes on one machine, to try quorate. From the repository root: docker compose -f examples/deploy/compose.yaml up
x-node: &node
  build: { context: ../.., dockerfile: examples/deploy/Containerfile }
  image: quorate
  restart: on-failure
  # A stopping node drains requests for up to 15 s, and then needs time to flush its disk.
  stop_grace_period: 45s
  healthcheck: { test: [CMD, quoratectl, probe], interval: 5s, start_period: 5m }
  environment:
    # Each cluster in a network needs a name of its own. These containers have their network to themselves.
    QUORATE__CLUSTER__NAME: quorate
    CLUSTER_DATA_DIR: /data/quorate
    CLUSTER_SEED_NODES: n1,n2,n3
    CLUSTER_ADDRESS: 0.0.0.0
    FAILOVER_ENABLED: "true"
    # Only the containers in this file can reach these ports; the host can also reach the API.
    CLUSTER_INSECURE: "true"
    QUORATE__API__ADDRESS: 0.0.0.0
    QUORATE__API__INSECURE: "true"

services:
  n1:
    <<: *node
    hostname: n1
    command: [--node-id=n1, --advertise=n1:7946, --api-advertise=localhost:8081]
    ports: ["127.0.0.1:8081:8080"]
    volumes: ["n1:/data"]
  n2:
    <<: *node
    hostname: n2
    command: [--node-id=n2, --advertise=n2:7946, --api-advertise=localhost:8082]
    ports: ["127.0.0.1:8082:8080"]
    volumes: ["n2:/data"]
  n3:
    <<: *node
    hostname: n3
    command: [--node-id=n3, --advertise=n3:7946, --api-advertise=localhost:8083]
    ports: ["127.0.0.1:8083:8080"]
    volumes: ["n3:/data"]

volumes: { n1: {}, n2: {}, n3: {} }
