# The shipped all-in-one, with a login for root.
include: ["roost:all-in-one.yaml", root-login.yaml]
name: all-in-one
version: 1.0.0
kernel:
  arguments: [no_timer_check]    # the check counts TSC cycles, which the lab's time factor does not slow
