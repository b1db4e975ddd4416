# Build the manual with docs/manual/build. hooks.py adds the pages, whose paths are relative to the repository's root.
site_name: Holdfast
docs_dir: assets
hooks: [hooks.py]
extra_css: [manual.css]

theme:
  name: material
  font: false # web fonts need a network
  features: [navigation.tabs, navigation.sections, navigation.footer, content.code.copy]
  palette:
    primary: blue grey

plugins:
  - search
  - offline

markdown_extensions:
  - pymdownx.highlight
  - pymdownx.superfences
  - toc:
      permalink: true
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}} # the anchors of GitHub

validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

# docs/options/README.md lists the options.
not_in_nav: |
  /docs/options/*.md

nav:
  - Start:
      - Overview: README.md
      - docs/tutorial.md
      - A first program:
          - Python: docs/start/python.md
          - TypeScript: docs/start/typescript.md
          - Go: docs/start/go.md
          - Java: docs/start/java.md
      - docs/concepts.md
      - docs/compatibility.md
      - docs/performance.md
      - docs/changelog.md
  - Guides:
      - Write a program:
          - docs/kinds.md
          - docs/recipes.md
          - docs/outbox.md
          - Client libraries:
              - docs/clients/README.md
              - docs/clients/workers.md
              - Python: docs/clients/python.md
              - Go: docs/clients/go.md
              - JavaScript: docs/clients/javascript.md
              - Java: docs/clients/java.md
              - C: docs/client.md
              - docs/applications.md
              - Examples: docs/examples/README.md
          - docs/http.md
          - Workers over HTTP: docs/http-workers.md
          - Job status and results: docs/jobs.md
          - Bundles of jobs: docs/bundles.md
          - docs/topics.md
          - docs/push.md
          - docs/customers.md
          - docs/troubleshooting.md
          - docs/operations/bad-deploy.md
      - Connect an existing program:
          - docs/moving.md
          - docs/celery.md
          - docs/django.md
          - Amazon SQS: docs/sqs.md
          - RocketMQ: docs/rocketmq.md
          - Alibaba MNS: docs/mns.md
          - beanstalkd: docs/beanstalk.md
      - Install:
          - Packages and source: deploy/README.md
          - Containers: deploy/containers.md
          - Kubernetes: deploy/kubernetes/README.md
          - deploy/release.md
          - Gateway: docs/gateway.md
          - Proxies: deploy/proxy/README.md
      - Operate:
          - docs/operations.md
          - deploy/kubernetes/operations.md
          - docs/operations/upgrade.md
          - Full disks and other problems: docs/operations/problems.md
          - docs/operations/full.md
          - Undo a purge, back up: docs/operations/disaster-recovery.md
          - Restore: docs/operations/restore.md
          - A bug halts the cluster: docs/operations/bugs.md
          - Lost disks: docs/operations/recovery.md
          - docs/operations/membership.md
          - docs/operations/sizing.md
          - docs/failover-testing.md
          - docs/operations/monitoring.md
          - Prometheus and Grafana: deploy/monitoring/README.md
          - docs/console.md
          - docs/definitions.md
      - Secure:
          - docs/SECURITY.md
          - docs/operations/access.md
          - docs/operations/proxy-login.md
          - docs/operations/teams.md
          - docs/operations/tls.md
          - docs/operations/erasure.md
  - Reference:
      - docs/semantics.md
      - docs/clients/worker-rules.md
      - docs/limits.md
      - docs/frozen.md
      - docs/operations/damage.md
      - docs/operations/archive.md
      - docs/operations/older-releases.md
      - docs/sqs-reference.md
      - docs/rocketmq-reference.md
      - docs/attributes.md
      - docs/cli.md
      - Server options: docs/options/README.md
      - Gateway options: docs/gateway-options.md
      - docs/metrics.md
      - docs/messages.md
      - docs/protocol.md
  - Internals:
      - docs/CONTRIBUTING.md
      - docs/architecture.md
      - docs/decisions.md
      - docs/changing.md
      - docs/style.md
      - docs/glossary.md
      - docs/formats.md
      - docs/profile.md
      - docs/testing.md
      - docs/test-reference.md
      - Test directories: tests/README.md
