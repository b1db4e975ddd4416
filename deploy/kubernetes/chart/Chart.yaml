apiVersion: v2
name: holdfast
description: A replicated message queue, with gateways, backups and an archive
version: 0.10.0
appVersion: 0.10.0
