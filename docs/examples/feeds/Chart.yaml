apiVersion: v2
name: feeds
description: The feed reader Miniflux with PostgreSQL, for Roost's manual
version: 1.0.0
