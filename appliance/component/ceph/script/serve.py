"""Precedes each script of script.go."""

import contextlib
import errno
import fcntl
import json
import signal
import sys


class Refusal(Exception):
    errno = errno.EBUSY


def serve(server, *errors):
    """Calls the methods of a server, and finally its close. The errors fail only their request."""
    source, sink = sys.stdin.buffer, sys.stdout.buffer
    for pipe in source, sink:
        with contextlib.suppress(OSError):  # the default of 64 KiB is only slower
            fcntl.fcntl(pipe, fcntl.F_SETPIPE_SZ, 1 << 20)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    try:
        for line in source:
            request, data = json.loads(line), b""
            if request["length"]:
                request["args"]["data"] = source.read(request["length"])
            try:
                result = getattr(server, request["method"])(**request["args"])
                if isinstance(result, bytes):
                    result, data = None, result
                response = {"result": result, "length": len(data)}
            except (Refusal, *errors) as e:
                response = {"error": str(e), "errno": abs(getattr(e, "errno", None) or errno.EIO)}
            sink.write(json.dumps(response).encode() + b"\n")
            sink.write(data)
            sink.flush()
    finally:
        server.close()

