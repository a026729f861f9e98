# A private core with the plugins static, yum and pypi, and an agent for those that you add. From the root of the repository:
#   docker compose --file config/compose.yaml up --build --wait
#   docker compose --file config/compose.yaml exec core cat data/admin.password    # the temporary one of admin
#   docker compose --file config/compose.yaml exec core gossamer plugin add npm
# More instances: `up --scale static=5`. docs/operating/containers.md explains it.
name: gossamer

x-plugin: &plugin
  image: gossamer:0.5.0
  pull_policy: never
  restart: unless-stopped
  stop_grace_period: 35s
  depends_on:
    tokens: { condition: service_completed_successfully }
  environment:
    # A replaced container loses its inbox, so events count as delivered only once they are handled.
    GOSSAMER_EPHEMERAL: "true"
  volumes: ["tokens:/run/gossamer:ro"]
  deploy: { replicas: 2 }

services:
  core:
    image: gossamer:0.5.0
    build: { context: .., dockerfile: config/Containerfile }
    command: [core, --config, /etc/gossamer/core.toml]
    restart: unless-stopped
    stop_grace_period: 40s
    # Without TLS, so only for this machine.
    ports: ["127.0.0.1:5000:5000"]
    environment:
      GOSSAMER_TOKEN_FILE: /var/lib/gossamer/data/admin.token
    configs: [{ source: core, target: /etc/gossamer/core.toml }]
    volumes: ["core:/var/lib/gossamer"]
    healthcheck: { test: [CMD, gossamer, mesh, members], interval: 2s, start_period: 60s }

  # Creates one token for all instances of each plugin, unless it has one. Delete the volume `tokens` for new ones.
  tokens: &tokens
    image: gossamer:0.5.0
    pull_policy: never
    depends_on:
      core: { condition: service_healthy }
    environment:
      GOSSAMER_ADDRESS: http://core:5000
      GOSSAMER_TOKEN_FILE: /core/data/admin.token
    volumes: ["core:/core:ro", "tokens:/var/lib/gossamer"]
    entrypoint: [sh, -ec]
    command:
      - |
        for plugin in static yum pypi; do
          [ -s $$plugin.token ] || gossamer token create --plugin $$plugin --uses unlimited --ttl 366d >$$plugin.token
        done

  # This token admits any plugin, so it is on the agent's own volume.
  agent-token:
    <<: *tokens
    volumes: ["core:/core:ro", "agent:/var/lib/gossamer"]
    command: ["[ -s agent.token ] || gossamer token create --agent '*' --uses unlimited --ttl 366d >agent.token"]

  agent:
    image: gossamer:0.5.0
    pull_policy: never
    command: [agent, --config, /etc/gossamer/agent.toml]
    restart: unless-stopped
    stop_grace_period: 40s
    depends_on:
      agent-token: { condition: service_completed_successfully }
    configs: [{ source: agent, target: /etc/gossamer/agent.toml }]
    volumes: ["agent:/var/lib/gossamer"]

  static:
    <<: *plugin
    command: [plugin, run, static, --join-file, /run/gossamer/static.token]
  yum:
    <<: *plugin
    command: [plugin, run, yum, --join-file, /run/gossamer/yum.token]
  pypi:
    <<: *plugin
    command: [plugin, run, pypi, --join-file, /run/gossamer/pypi.token]

configs:
  core:
    content: |
      mesh = "gossamer"
      data = "/var/lib/gossamer/data"
      listen = "0.0.0.0:5000"
      cluster.advertise = "core:5002"
      access.first_password_file = "/var/lib/gossamer/data/admin.password"
  agent:
    content: |
      data = "/var/lib/gossamer/agent"
      join_file = "/var/lib/gossamer/agent.token"
      catalog_plugins = true
      share_proxy = true

volumes:
  agent:
  core:
  tokens:
