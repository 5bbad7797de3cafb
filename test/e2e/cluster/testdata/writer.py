"""Write numbered records, and report each acknowledged one to the test.

Usage: writer.py ADDRESS:PORT NODE KIND...

A report is a datagram "KIND NODE RECORD", with the record "-" after an error.
"writer.py read-cephfs" prints the records that the kind cephfs has written.
"""

import http.client
import os
import pathlib
import signal
import socket
import sys
import threading
import time

INTERVAL = 0.4
OBJECTS, OBJECT_SIZE, RECORD_SIZE = 64, 65536, 64
RECORDS = OBJECTS * OBJECT_SIZE // RECORD_SIZE  # enough for seven hours

USER = "writer" if pathlib.Path("ceph.client.writer.keyring").exists() else "admin"
KEYRING = f"ceph.client.{USER}.keyring"


def open_rbd():
    import rados
    import rbd

    cluster = rados.Rados(conffile="ceph.conf", rados_id=USER, conf={"keyring": KEYRING, "rbd_cache": "false"})
    cluster.connect()
    image = rbd.Image(cluster.open_ioctx("volumes"), "records")

    def write(number, line):
        # Consecutive records go to different objects, and so to all placement groups.
        image.write(line, number % OBJECTS * OBJECT_SIZE + number // OBJECTS * RECORD_SIZE)
        image.flush()

    return write


def mount_cephfs():
    import cephfs

    files = cephfs.LibCephFS(conffile="ceph.conf", auth_id=USER, conf={"keyring": KEYRING})
    files.mount()
    return files


def open_cephfs():
    settings = pathlib.Path("ceph.conf").read_text()
    files = mount_cephfs()
    fd = files.open("/records", os.O_WRONLY | os.O_CREAT, 0o644)

    def write(number, line):
        if pathlib.Path("ceph.conf").read_text() != settings:  # libcephfs can miss changes of the monitors
            files.close(fd)
            files.shutdown()
            raise OSError("mounting again, with a new ceph.conf")
        files.write(fd, line, number * RECORD_SIZE)
        files.fsync(fd, 0)

    return write


def open_file(path):
    file = open(path, "ab", buffering=0)
    directory = os.open(os.path.dirname(path), os.O_RDONLY)
    try:
        os.fsync(directory)
    finally:
        os.close(directory)

    def write(_, line):
        file.write(line)
        os.fsync(file.fileno())

    return write


def call_service(*_):
    connection = http.client.HTTPConnection("web.default.svc.cluster.local.", 8080, timeout=5)
    try:
        connection.request("GET", "/health")
        if (body := connection.getresponse().read()) != b"OK":
            raise OSError(f"the service answers {body}")
    finally:
        connection.close()


def run(kind, connect):
    write = None
    while True:
        number = int(time.time() / INTERVAL)  # so a writer that restarts uses no number again
        record = f"{node}.{number}"
        try:
            write = write or connect()
            write(number % RECORDS, f"record {record}\n".encode())
        except Exception as error:
            print(time.strftime("%T"), kind, repr(error), file=sys.stderr, flush=True)
            record, write = "-", None
        try:
            reports.sendto(f"{kind} {node} {record}".encode(), (address, int(port)))
        except OSError:
            pass  # the cable is out
        time.sleep(INTERVAL)


if sys.argv[1] == "read-cephfs":
    files = mount_cephfs()
    fd, offset = files.open("/records", os.O_RDONLY), 0
    size = files.fstat(fd).st_size
    while offset < size:  # a read may be short while the writer extends the file
        data = files.read(fd, offset, size - offset)
        if not data:
            sys.exit(f"/records has {size} bytes, but ends at {offset}")
        sys.stdout.buffer.write(data)
        offset += len(data)
    files.shutdown()
    sys.exit()

(address, port), node = sys.argv[1].split(":"), sys.argv[2]
reports = socket.socket(type=socket.SOCK_DGRAM)
kinds = {
    "rbd": open_rbd,
    "cephfs": open_cephfs,
    "volume": lambda: open_file("/volume/records"),
    "moved": lambda: open_file("/volume/records"),
    "shared": lambda: open_file("/shared/" + node),
    "service": lambda: call_service,
}
signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
for kind in sys.argv[3:]:
    threading.Thread(target=run, args=(kind, kinds[kind])).start()
signal.pause()
