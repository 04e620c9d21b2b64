# Builds Paddock from this clone and runs it: docker compose up -d --wait
# See docs/guides/container.md.
name: paddock

services:
  paddock:
    build: .
    command: [up, --container]
    # This makes the container root on the machine. gVisor isolates the sandboxes.
    privileged: true
    restart: unless-stopped
    # A stop pauses the sandboxes, which may take five minutes.
    stop_grace_period: 6m
    tmpfs: /run
    volumes:
      - data:/var/lib/paddock
    # Paddock prints addresses with the inner ports, so the outer ones are the same.
    ports:
      - 127.0.0.1:${PADDOCK_PORT:-8089}:${PADDOCK_PORT:-8089}
      - 127.0.0.1:${PADDOCK_E2B_PORT:-3000}:${PADDOCK_E2B_PORT:-3000}
      - 127.0.0.1:${PADDOCK_PROXY_PORT:-3002}:${PADDOCK_PROXY_PORT:-3002}
    environment:
      PADDOCK_MASTER_LISTEN: 0.0.0.0:${PADDOCK_PORT:-8089}
      PADDOCK_E2B_LISTEN: 0.0.0.0:${PADDOCK_E2B_PORT:-3000}
      PADDOCK_PROXY_LISTEN: 0.0.0.0:${PADDOCK_PROXY_PORT:-3002}
      DEBIAN_MIRROR: ${DEBIAN_MIRROR:-}
      DEBIAN_SECURITY_MIRROR: ${DEBIAN_SECURITY_MIRROR:-}
    healthcheck:
      test: [CMD, test, -e, /run/paddock.ready]
      interval: 3s
      start_period: 30m

volumes:
  data:
