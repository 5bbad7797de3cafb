"""Runs neutron's metadata agent, and exits if that fails, so that systemd restarts it.

The agent's ProcessMonitor is not a daemon thread. Without this script, it keeps the process alive after a fatal error,
such as a restart of Open vSwitch's database while the agent connects to it.
"""
import os
import runpy
import traceback

try:
    runpy.run_path("/usr/bin/neutron-ovn-metadata-agent", run_name="__main__")
except BaseException:
    traceback.print_exc()
finally:
    os._exit(1)
