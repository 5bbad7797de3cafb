"""Sends a monitor a frequent command. Its arguments and output are those of the ceph program.

That program downloads and parses the signatures of all commands at each start, which takes five times as long.
"""
import json
import os
import sys

import rados

PARAMETERS = {"config-key dump": ["key"], "osd pool set": ["pool", "var", "val"]}  # src/mon/MonCommands.h

options, words = {}, []
arguments = iter(sys.argv[1:])
for argument in arguments:
    if argument.startswith("--"):
        options[argument[2:]] = next(arguments)
    else:
        words.append(argument)

command = {"prefix": " ".join(words), "format": "json"}
for prefix, names in PARAMETERS.items():
    if " ".join(words[: -len(names)]) == prefix:
        command.update(zip(names, words[-len(names) :]), prefix=prefix)

settings = {"client_mount_timeout": options["connect-timeout"], "rados_mon_op_timeout": options["connect-timeout"]}
if "keyring" in options:
    settings["keyring"] = options["keyring"]
try:
    cluster = rados.Rados(name=options.get("name", "client.admin"), conffile="/etc/ceph/ceph.conf", conf=settings)
    cluster.connect()
    status, output, message = cluster.mon_command(json.dumps(command), b"")
except rados.Error as error:
    status, output, message = 1, b"", str(error)
sys.stdout.buffer.write(output)
sys.stdout.flush()
if status != 0:
    print(message or os.strerror(abs(status)), file=sys.stderr, flush=True)
os._exit(1 if status != 0 else 0)  # an orderly shutdown waits for the library's threads
