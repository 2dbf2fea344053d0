# Three independent masters for development. In production, each needs its own host: see docs/operations.md.
#
#   docker compose up -d
#   export REDLOCK_NODES=redis://127.0.0.1:7001,redis://127.0.0.1:7002,redis://127.0.0.1:7003
#   redlock doctor
#
# Without access to a registry, run `make image` and set REDLOCK_REDIS_IMAGE=redis:local.
name: redlock

# The masters have no password, so their ports are published on the loopback interface only.
x-master: &master
  image: ${REDLOCK_REDIS_IMAGE:-redis:7}
  working_dir: /data
  command: redis-server --appendonly yes --maxmemory-policy noeviction --protected-mode no

services:
  master1:
    <<: *master
    ports: ["127.0.0.1:7001:6379"]
    volumes: ["master1:/data"]
  master2:
    <<: *master
    ports: ["127.0.0.1:7002:6379"]
    volumes: ["master2:/data"]
  master3:
    <<: *master
    ports: ["127.0.0.1:7003:6379"]
    volumes: ["master3:/data"]

volumes:
  master1:
  master2:
  master3:
