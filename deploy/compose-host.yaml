# One node of three, on a machine of its own. The file is the same on all: holdfast-setup has put this node's
# configuration, certificates and secrets into /etc/holdfast. See containers.md.
services:
  node:
    image: holdfast
    command: [--config, /etc/holdfast/holdfastd.conf]
    # The node has the address of its machine, and sees the true addresses of its clients.
    network_mode: host
    # Only this group of the machine may read the keys and secrets.
    group_add: ["${HOLDFAST_GID:?write it into deploy/.env, as deploy/containers.md says}"]
    volumes:
      - /etc/holdfast:/etc/holdfast:ro
      - holdfast-data:/var/lib/holdfast
      - holdfast-member:/var/lib/holdfast-member
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    restart: unless-stopped
    stop_grace_period: 20s
    ulimits:
      nofile: 65536
      core: 0 # A core dump would contain secrets and messages.

  # For `docker compose run`: a command as root, in which the CLI has all permissions. The node need not run.
  admin:
    profiles: [admin]
    image: holdfast
    user: "0"
    init: true
    entrypoint: [sh, -c, '. /etc/holdfast/admin.env && exec "$$@"', sh]
    network_mode: host
    healthcheck: {disable: true}
    volumes:
      - /etc/holdfast:/etc/holdfast:ro
      - holdfast-data:/var/lib/holdfast
      - ${HOLDFAST_BACKUPS:-/var/backups/holdfast}:${HOLDFAST_BACKUPS:-/var/backups/holdfast}

  # For a host at another site.
  archiver:
    profiles: [archiver]
    image: holdfast
    user: ${HOLDFAST_UID:-999}:${HOLDFAST_GID}
    entrypoint:
      - sh
      - -ac
      - |
        . /etc/holdfast/archive.env
        while sleep 1h; do holdfast archive verify /srv/archive; sleep 23h; done &
        exec holdfast archive run /srv/archive --token-file /etc/holdfast/archive-token --keep "$$KEEP" --on-close="$$ON_CLOSE"
    network_mode: host
    healthcheck: {test: holdfast archive status /srv/archive --check}
    volumes: ["/etc/holdfast:/etc/holdfast:ro", "/srv/archive:/srv/archive"]
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    restart: unless-stopped

# With names of their own: the data is found again when this file moves to another folder.
volumes:
  holdfast-data: {name: holdfast-data}
  holdfast-member: {name: holdfast-member}
