"""Moves the local disks of stopped VMs to Ceph. Arguments: nova's directory, ceph.conf, the keyring of cinder.

The copies get their names in Ceph only when all are complete, and the files are deleted only after that. Until then,
the move can be canceled; with the further argument --discard, the script deletes the copies.
"""
import json
import os
import pathlib
import subprocess
import sys
import time

instances, conf, keyring, *options = sys.argv[1:]
instances = pathlib.Path(instances)
partial, complete = instances / ".partial-disks", instances / ".disks-complete"
user = "cinder"  # roostd substitutes the current name
rbd = ["rbd", "--conf", conf, "--id", user, "--keyring", keyring, "--pool", "cinder"]
disks = {f"{disk.parent.name}_{disk.name}": disk for disk in sorted(instances.glob("*/disk*"))
         if disk.name != "disk.info" and not disk.parent.name.endswith("_del")}


def images():
    return subprocess.check_output([*rbd, "ls"], text=True).split()


def discard(names):
    deadline = time.monotonic() + 60  # the watch of a killed client expires after 30 s
    for name in set(names) & set(images()):
        while subprocess.call([*rbd, "rm", "--no-progress", name]):
            if time.monotonic() > deadline:
                sys.exit(f"cannot delete {name} from Ceph")
            time.sleep(5)


def copy():
    names = [name + ".partial" for name in disks]
    discard(names)  # their VMs may have run since
    with partial.open("a") as file:
        print(*names, file=file)
    os.sync()
    present = images()
    for name, disk in disks.items():
        if name in present:
            continue
        # A guest can make a raw disk look like any format, so the format is never probed.
        kind = "raw" if disk.name == "disk.config" else json.loads((disk.parent / "disk.info").read_text())[str(disk)]
        subprocess.check_call(["qemu-img", "convert", "-f", kind, "-O", "raw", "-t", "none", disk,
                               f"rbd:cinder/{name}.partial:id={user}:conf={conf}:keyring={keyring}"])
        print("copied", disk, "to Ceph", flush=True)
    complete.touch()
    os.sync()


def switch():
    present = images()
    for name, disk in disks.items():
        if name in present:  # after an interruption; another host may have written to it since
            disk.rename(disk.with_name("converted-" + disk.name))
        else:
            subprocess.check_call([*rbd, "rename", name + ".partial", "cinder/" + name])
            disk.unlink()
    os.sync()


if options != ["--discard"]:
    if disks and not complete.exists():
        copy()
    switch()
    complete.unlink(missing_ok=True)
if partial.exists():
    discard(partial.read_text().split())
    partial.unlink()
