# Three nodes and a gateway on one machine, for development. See containers.md.
#
#   docker compose -f deploy/compose.yaml up --wait
#
# There are no logins, so the ports are published on loopback only.
x-node: &node
  image: holdfast
  pull_policy: never # The gateway's service builds it.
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
  HOLDFASTD_SECRET: ${HOLDFAST_SECRET:-}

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
  gateway:
    <<: *node
    build: {context: .., dockerfile: deploy/Dockerfile}
    entrypoint: [holdfast-gateway, "--http-listen=0.0.0.0:7403", --drain-time=0s, --allow-insecure]
    environment:
      HOLDFAST_CLUSTER: node1:7400,node2:7400,node3:7400
    depends_on: [node1, node2, node3]
    ports: ["127.0.0.1:7403:7403"]
    healthcheck:
      test: wget -q -Y off -O /dev/null http://127.0.0.1:7403/readyz
      interval: 2s
      start_period: 1m

volumes:
  node1:
  node2:
  node3:
