# A release that boots through shim. It prints its kernel command line on the console.
include: [edge-addons.yaml, "roost:parts/shim.yaml"]
name: edge
version: 2.2.0
