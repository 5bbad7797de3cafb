# Release 5 panics before any driver is there that could keep a record.
include: [edge-2.yaml]
name: edge
version: 5.0.0
kernel:
  arguments: [rdinit=/missing]
