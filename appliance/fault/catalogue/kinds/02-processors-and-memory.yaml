- area: Processors and memory
  kinds:
    - id: cpu-busy
      title: Processors are busy
      entity: host
      severity: minor
      limit: {value: 90, margin: 10, unit: "% of the platform's processor time"}
      worse: {severity: major, limit: 98}
      after: 10m
      quiet: 5m
      means: The platform's own services use nearly all of the processors that they may use.
      effect: The host answers slowly.
      remedy:
        - do: Find out which service is busy.
          run: roost host logs HOST --priority warning
        - do: Move pods and virtual machines to other hosts, or give the platform more processors.
          run: roost host config HOST

    - id: cpu-throttled
      title: Processors are too hot
      entity: host
      severity: minor
      after: 5m
      quiet: 30m
      means: The processors are at their temperature limit, and slow down to protect themselves.
      effect: The host works, but slower than usual.
      remedy:
        - do: Look for dust, a broken fan or a blocked air inlet.
        - do: Check whether the room is too warm.
      causes: [fan-failed]

    - id: memory-short
      title: Memory is almost used up
      entity: host
      severity: major
      limit: {value: 10, margin: 5, below: true, unit: "% of the memory available"}
      worse: {severity: critical, limit: 5}
      after: 5m
      quiet: 5m
      means: The host has little memory left.
      effect: Soon the system will end programs to free memory.
      remedy:
        - do: Stop something on this host, or move it to another one.
        - do: Or lock the host, which moves pods away and stops virtual machines until you unlock it.
          run: roost host lock HOST --wait
      service: critical
      holds: last

    - id: memory-exhausted
      title: Program ended for lack of memory
      entity: host
      severity: major
      quiet: 6h
      means: The memory was used up, and the kernel ended a program to save the others.
      effect: That program was interrupted. It may have restarted.
      remedy:
        - do: Give the program that was ended more memory, or less to do.
        - do: Read which program it was.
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
      means: A memory module returns wrong data. The hardware corrects most of it.
      effect: Programs may crash or damage data when an error cannot be corrected.
      remedy:
        - do: Order a memory module of the same type, and replace this one at the next visit.
        - do: If an error was not corrected, lock the host now, which moves pods away and stops virtual machines.
          run: roost host lock HOST --wait
      service: critical
      holds: last
      holdsFrom: critical

    - id: memory-pages-missing
      title: Huge pages are missing
      entity: host
      severity: minor
      after: 5m
      means: The host could not reserve as many huge pages as its configuration asks for.
      effect: Pods and virtual machines that need huge pages may not start.
      remedy:
        - do: Restart the host once, because free memory is in one piece after a start.
          run: roost host restart HOST --wait
        - do: If pages are still missing, ask for fewer.
          run: roost host config HOST
      service: minor
