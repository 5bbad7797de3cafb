# Debian's PREEMPT_RT kernel. CPU isolation and huge pages follow from the host's configuration. This file
# has only the boot parameters that suit every host.
kernel:
  flavour: realtime
  arguments:
    - skew_tick=1        # timers of different CPUs do not contend for one lock
    # A real-time kernel disables EFI runtime services because a call may stall a CPU, but installation and updates
    # need them. They are called only at boot and during an update.
    - efi=runtime
    - rcu_nocbs=all      # callbacks run in threads, which can be kept off isolated CPUs
sysctl:
  vm.stat_interval: 120
