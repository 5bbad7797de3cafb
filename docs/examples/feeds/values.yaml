image: docker.io/miniflux/miniflux:2.2.6
database:
  image: docker.io/library/postgres:17.6
  size: 1Gi
