- area: Processors and memory # frozen: value of the field area in JSON
  kinds:
    - id: cpu-busy
      title: Platform CPU usage is high
      entity: host
      severity: minor
      limit: {value: 90, margin: 10, unit: "% of the platform's CPU time"}
      worse: {severity: major, limit: 98}
      after: 10m
      quiet: 5m
      means: The platform services use nearly all of the CPU time available to them.
      effect: The host responds slowly.
      remedy:
        - do: Find out which service is busy.
          run: roost host logs HOST --priority warning
        - do: Move pods and VMs to other hosts, or assign more CPUs to the platform.
          run: roost host config HOST

    - id: cpu-throttled
      title: CPUs are overheating
      entity: host
      severity: minor
      after: 5m
      quiet: 30m
      means: The CPUs have reached their temperature limit and are throttled.
      effect: The host runs slower than usual.
      remedy:
        - do: Check for dust, a failed fan or a blocked air inlet.
        - do: Check the room temperature.
      causes: [fan-failed]

    - id: cpu-not-isolated
      title: CPUs are not isolated
      entity: host
      severity: minor
      after: 5m
      means: The running kernel does not isolate exactly the CPUs that the configuration leaves to workloads.
      effect: Timer ticks and interrupts can delay real-time workloads.
      remedy:
        - do: Restart the host, if the configuration has changed since its boot.
          run: roost host restart HOST --wait
        - do: Otherwise, remove other kernel add-ons or arguments that have nohz_full or isolcpus.
          run: roost host config HOST --edit
      service: minor
      causes: [kernel-addons-failed]

    - id: memory-short
      title: Memory is low
      entity: host
      severity: major
      limit: {value: 10, margin: 2, below: true, unit: "% of the memory available"}
      worse: {severity: critical, limit: 5}
      after: 5m
      quiet: 5m
      means: >-
        The host has little available memory. The default limits refer to at most 16 GiB of its memory. Limits that
        you set refer to at most 64 GiB.
      effect: The kernel may soon kill processes to free memory.
      remedy:
        - do: Stop some workloads on this host, or move them to another host.
        - do: Or lock the host, which evicts its pods and stops its VMs until you unlock it.
          run: roost host lock HOST --wait
      service: critical
      holds: last

    - id: memory-exhausted
      title: Out of memory
      entity: host
      severity: major
      quiet: 6h
      means: The host ran out of memory, and the kernel's OOM killer ended a process.
      effect: That process was interrupted. It may have been restarted.
      remedy:
        - do: Give the killed process more memory, or reduce its load.
        - do: Find the killed process in the kernel log.
          run: roost host logs HOST --component kernel --priority err --since 6h
      service: major
      holds: last
      causes: [memory-short]

    - id: memory-errors
      title: Memory module has errors
      entity: host/module
      severity: minor
      limit: {value: 100, unit: corrected errors in 24 hours}
      worse: {severity: critical, when: an error could not be corrected}
      quiet: 24h
      means: A memory module has ECC errors. The hardware corrects most of them.
      effect: An uncorrectable error can crash programs or corrupt data.
      remedy:
        - do: Order a memory module of the same type, and replace this one at the next visit.
        - do: After an uncorrectable error, lock the host now, which evicts its pods and stops its VMs.
          run: roost host lock HOST --wait
      service: critical
      holds: last
      holdsFrom: critical
      independent: true

    - id: memory-pages-missing
      title: Huge pages are missing
      entity: host
      severity: minor
      after: 5m
      means: The host could not reserve the configured number of huge pages.
      effect: Pods and VMs that need huge pages may not start.
      remedy:
        - do: Restart the host once, because memory is not fragmented after a boot.
          run: roost host restart HOST --wait
        - do: If pages are still missing, configure fewer.
          run: roost host config HOST
      service: minor
