# Three nodes with TLS and tokens. Create ./secrets first, and run drafty bootstrap once: see
# docs/operating/deployment.md#docker-compose.
name: drafty

x-node: &node
  image: drafty:0.6.0
  pull_policy: never
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  restart: unless-stopped
  # Allows time to transfer leadership and finish pending requests.
  stop_grace_period: 15s
  # The image has no curl, and `fetch` would obey the proxy settings that Docker passes on.
  healthcheck:
    test:
      - CMD
      - deno
      - eval
      - --cert=/etc/drafty/ca.pem
      - |
          const node = await Deno.connectTls({ hostname: "localhost", port: 9101 });
          await node.write(new TextEncoder().encode("GET /readyz HTTP/1.1\r\nhost: localhost\r\n\r\n"));
          const { value } = await node.readable.getReader().read();
          Deno.exit(new TextDecoder().decode(value).startsWith("HTTP/1.1 200") ? 0 : 1);
    interval: 10s
    timeout: 5s
    # Allows ten minutes to load the data.
    start_period: 10m

x-environment: &environment
  DRAFTY_CLUSTER_ID: drafty
  DRAFTY_NODES: node1,node2,node3
  DRAFTY_LISTEN: 0.0.0.0:8001:9001:9101
  DRAFTY_ACCESS_TOKENS: /etc/drafty/tokens.toml
  DRAFTY_TLS_CA: /etc/drafty/ca.pem
  DRAFTY_TLS_CERT: /etc/drafty/node-{node}.pem
  DRAFTY_TLS_KEY: /etc/drafty/node-{node}.key

services:
  node1:
    <<: *node
    environment:
      <<: *environment
      DRAFTY_NODE: "1"
    ports: ["127.0.0.1:9001:9001", "127.0.0.1:9101:9101"]
    volumes: ["data1:/data", "./secrets:/etc/drafty:ro"]
  node2:
    <<: *node
    environment:
      <<: *environment
      DRAFTY_NODE: "2"
    ports: ["127.0.0.1:9002:9001", "127.0.0.1:9102:9101"]
    volumes: ["data2:/data", "./secrets:/etc/drafty:ro"]
  node3:
    <<: *node
    environment:
      <<: *environment
      DRAFTY_NODE: "3"
    ports: ["127.0.0.1:9003:9001", "127.0.0.1:9103:9101"]
    volumes: ["data3:/data", "./secrets:/etc/drafty:ro"]

volumes:
  data1:
  data2:
  data3:
