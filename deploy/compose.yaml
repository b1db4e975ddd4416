# Three nodes in containers on one machine, for trying out; compose-host.yaml is for real use. See containers.md.
#
#   HOLDFAST_SECRET=$(openssl rand -hex 32) docker compose -f deploy/compose.yaml up --build -d
#   build/holdfast --cluster 127.0.0.1:7410,127.0.0.1:7420,127.0.0.1:7430 cluster status
#
# Whoever reaches the client ports may do everything (allow-insecure): they are published on loopback only.
# Clients outside reach node i at 127.0.0.1:74i0 (that is what a node tells them), HTTP at 74i2.
x-node: &node
  image: holdfast
  build:
    context: ..
    dockerfile: deploy/Dockerfile
  restart: on-failure
  stop_grace_period: 20s
  ulimits:
    nofile: 65536

x-options: &options
  HOLDFASTD_DATA: /var/lib/holdfast/data
  HOLDFASTD_LISTEN: 0.0.0.0:7400
  HOLDFASTD_PEER_LISTEN: 0.0.0.0:7401
  HOLDFASTD_HTTP_LISTEN: 0.0.0.0:7402
  HOLDFASTD_PEERS: 1@node1:7401,2@node2:7401,3@node3:7401
  HOLDFASTD_BOOTSTRAP: "yes"
  HOLDFASTD_ALLOW_INSECURE: "yes"
  HOLDFASTD_SECRET: ${HOLDFAST_SECRET:?set HOLDFAST_SECRET}

services:
  node1:
    <<: *node
    environment:
      <<: *options
      HOLDFASTD_NODE_ID: "1"
      HOLDFASTD_ADVERTISE: 127.0.0.1:7410
    ports: ["127.0.0.1:7410:7400", "127.0.0.1:7412:7402"]
    volumes: ["node1:/var/lib/holdfast"]
  node2:
    <<: *node
    environment:
      <<: *options
      HOLDFASTD_NODE_ID: "2"
      HOLDFASTD_ADVERTISE: 127.0.0.1:7420
    ports: ["127.0.0.1:7420:7400", "127.0.0.1:7422:7402"]
    volumes: ["node2:/var/lib/holdfast"]
  node3:
    <<: *node
    environment:
      <<: *options
      HOLDFASTD_NODE_ID: "3"
      HOLDFASTD_ADVERTISE: 127.0.0.1:7430
    ports: ["127.0.0.1:7430:7400", "127.0.0.1:7432:7402"]
    volumes: ["node3:/var/lib/holdfast"]

volumes:
  node1:
  node2:
  node3:
