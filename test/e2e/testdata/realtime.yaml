# The edge with a real-time kernel, what measures it, and DPDK. When it is installed it measures itself, and is in service once
# it has: what it found is on the console.
include: ["roost:edge.yaml", "roost:parts/realtime.yaml", "roost:parts/debug.yaml", "roost:parts/dpdk.yaml"]
name: realtime
version: 1.0.0
units:
  enable: [latency.service]
  define:
    # In a slice of its own it may run on every processor, the system's services only on the platform's. Processor 1 is free.
    latency.service: |
      [Unit]
      Description=Tell how this machine is divided, and how late a real-time task wakes
      ConditionPathExists=/var/lib/roost/config.json
      After=roostd.service
      [Service]
      Type=oneshot
      RemainAfterExit=yes
      Slice=workload.slice
      StandardOutput=journal+console
      ExecStart=/usr/bin/uname -v
      ExecStart=/usr/bin/grep -H . /sys/kernel/realtime /sys/devices/system/cpu/online /sys/devices/virtual/workqueue/cpumask
      ExecStart=/usr/bin/grep -H . /sys/fs/cgroup/init.scope/cpuset.cpus.effective /sys/fs/cgroup/system.slice/cpuset.cpus.effective
      ExecStart=/usr/bin/grep -H . /proc/irq/default_smp_affinity /sys/kernel/mm/hugepages/hugepages-2048kB/nr_hugepages
      ExecStart=/usr/bin/grep -H Cpus_allowed_list /proc/1/status /proc/self/status
      ExecStart=/usr/bin/grep -r . /proc/irq --include=smp_affinity_list
      ExecStart=/usr/bin/grep HugePages_Total /proc/meminfo
      ExecStart=/usr/bin/ls -d /sys/bus/pci/drivers/vfio-pci
      ExecStart=/usr/bin/cyclictest --mlockall --quiet --affinity=1 --threads=1 --priority=80 --interval=10000 --loops=2000
      [Install]
      WantedBy=multi-user.target
gates:
  - {name: latency, kind: unit, unit: latency.service}
