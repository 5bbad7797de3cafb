"""Moves the local disks of stopped VMs to Ceph. Arguments: nova's directory, ceph.conf, the keyring of cinder.

A disk gets its name in Ceph only when it is complete, and its file is deleted only after that.
"""
import json
import os
import pathlib
import subprocess
import sys

instances, conf, keyring = sys.argv[1:]
rbd = ["rbd", "--conf", conf, "--id", "cinder", "--keyring", keyring, "--pool", "cinder"]

for disk in sorted(pathlib.Path(instances).glob("*/disk*")):
    if disk.name == "disk.info" or disk.parent.name.endswith("_del"):
        continue
    name = f"{disk.parent.name}_{disk.name}"
    partial = name + ".partial"
    images = subprocess.check_output([*rbd, "ls"], text=True).split()
    if name in images:  # after an interruption; another host may have written to it since
        disk.rename(disk.with_name("converted-" + disk.name))
        continue
    if partial in images:
        subprocess.check_call([*rbd, "rm", "--no-progress", partial])
    # A guest can make a raw disk look like any format, so the format is never probed.
    kind = "raw" if disk.name == "disk.config" else json.loads((disk.parent / "disk.info").read_text())[str(disk)]
    subprocess.check_call(["qemu-img", "convert", "-f", kind, "-O", "raw", "-t", "none", disk,
                           f"rbd:cinder/{partial}:id=cinder:conf={conf}:keyring={keyring}"])
    subprocess.check_call([*rbd, "rename", partial, "cinder/" + name])
    disk.unlink()
    os.sync()
    print("moved", disk, "to Ceph")
