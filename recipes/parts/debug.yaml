# Diagnostic tools: cyclictest, hwlatdetect, strace and tcpdump. cyclictest measures the wakeup latency of a real-time
# task, and hwlatdetect the latency that firmware causes. They take 31 MB, of which 24 are Python for hwlatdetect. They
# are for labs; a production site runs the recipe without them.
packages:
  - rt-tests
  - strace
  - tcpdump
remove:
  - /usr/lib/python3.13/ensurepip/**
  - /usr/lib/python3.13/idlelib/**
  - /usr/lib/python3.13/pydoc_data/**
  - /usr/lib/python3.13/turtledemo/**
