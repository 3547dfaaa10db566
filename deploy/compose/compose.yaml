# Three nodes with TLS between them, and a proxy at http://127.0.0.1:4000. See docs/guides/containers.md for .env.
name: quorlite

x-container: &container
  image: ${IMAGE:-quorlite:0.8.0}
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  restart: unless-stopped
  stop_grace_period: 30s

x-node: &node
  <<: *container
  healthcheck:
    # The check uses loopback and sends no secret, so it skips certificate verification.
    # The script must not contain spaces, because Podman splits the command at them.
    test:
      - CMD
      - node
      - -e
      - "https.get('https://localhost:4001/readyz',{rejectUnauthorized:false},r=>process.exit(r.statusCode===200?0:1))"
    interval: 5s
    timeout: 5s
    start_period: 10m

x-cluster: &cluster
  # The initial members. New nodes join through them, so this list does not change when the cluster grows.
  QUORLITE_NODES: 1=https://node1:4001,2=https://node2:4001,3=https://node3:4001
  QUORLITE_TLS: auto
  QUORLITE_EXPECT_EXISTING: ${QUORLITE_EXPECT_EXISTING:-false}
  QUORLITE_SECRET_RAFT: ${QUORLITE_SECRET_RAFT:?set it in .env}
  QUORLITE_SECRET_API: ${QUORLITE_SECRET_API:?set it in .env}
  QUORLITE_ENCRYPTION_KEY: ${QUORLITE_ENCRYPTION_KEY:?set it in .env, to a key or to none}
  QUORLITE_PREVIOUS_ENCRYPTION_KEYS: ${QUORLITE_PREVIOUS_ENCRYPTION_KEYS:-}

services:
  node1:
    <<: *node
    environment: { <<: *cluster, QUORLITE_NODE_ID: "1", QUORLITE_ADVERTISE: "https://node1:4001" }
    volumes: ["node1:/data"]
  node2:
    <<: *node
    environment: { <<: *cluster, QUORLITE_NODE_ID: "2", QUORLITE_ADVERTISE: "https://node2:4001" }
    volumes: ["node2:/data"]
  node3:
    <<: *node
    environment: { <<: *cluster, QUORLITE_NODE_ID: "3", QUORLITE_ADVERTISE: "https://node3:4001" }
    volumes: ["node3:/data"]
  node4:
    <<: *node
    profiles: [five]
    environment: { <<: *cluster, QUORLITE_NODE_ID: "4", QUORLITE_ADVERTISE: "https://node4:4001" }
    volumes: ["node4:/data"]
  node5:
    <<: *node
    profiles: [five]
    environment: { <<: *cluster, QUORLITE_NODE_ID: "5", QUORLITE_ADVERTISE: "https://node5:4001" }
    volumes: ["node5:/data"]
  proxy:
    <<: *container
    command: [proxy, --listen, "[::]:4000"]
    environment:
      QUORLITE_URL: https://node1:4001,https://node2:4001,https://node3:4001
      QUORLITE_TLS: ${FINGERPRINT:?set it in .env}
    ports: ["127.0.0.1:4000:4000"]

volumes: { node1: {}, node2: {}, node3: {}, node4: {}, node5: {} }
