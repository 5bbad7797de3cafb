"""Serves an RBD image as the only file of a FUSE file system (fuse(4)). See export.go.

Arguments: ceph.conf, user, keyring, pool, image, access mode. Descriptor 3 is the FUSE connection. The program prints
an empty line when the image is open, or else the reason, and then its exit status is an errno.
"""

import errno
import os
import stat
import struct
import sys

import rados
import rbd

CONNECTION = 3
MAX_WRITE = 1 << 20

# From linux/fuse.h, protocol 7.31.
GETATTR, OPEN, READ, WRITE, STATFS, RELEASE, FSYNC, INIT, FALLOCATE = 3, 14, 15, 16, 17, 18, 20, 26, 43
UNANSWERED = 2, 36, 42  # FORGET, INTERRUPT, BATCH_FORGET
BIG_WRITES, MAX_PAGES, DIRECT_IO = 1 << 5, 1 << 22, 1
REQUEST_HEADER = WRITE_HEADER = 40


def execute(image, opcode, body):
    """Executes a request. Returns the body of the reply, or None if the request is not supported."""
    if opcode == READ:
        return image.read(*struct.unpack_from("8xQI", body))
    if opcode == WRITE:
        offset, size = struct.unpack_from("8xQI", body)
        return struct.pack("I4x", image.write(body[WRITE_HEADER:WRITE_HEADER + size], offset))
    if opcode == FSYNC:
        image.flush()
        return b""
    if opcode == FALLOCATE:  # a loop device only discards or zeroes, and expects zeros after both
        image.write_zeroes(*struct.unpack_from("8xQQ", body))
        return b""
    if opcode == GETATTR:  # valid for no time, so that a resize is seen
        return struct.pack("16xQQ44xII20x", 1, image.size(), stat.S_IFREG | 0o600, 1)
    if opcode == STATFS:  # the block size becomes the granularity of discards
        return struct.pack("40xIII28x", 4096, 255, 4096)
    if opcode == OPEN:
        return struct.pack("8xI4x", DIRECT_IO)
    if opcode == RELEASE:
        return b""
    if opcode == INIT:
        return struct.pack("IIII4xIIH34x", 7, 31, 0, BIG_WRITES | MAX_PAGES, MAX_WRITE, 1, MAX_WRITE // 4096)
    return None


def serve(image):
    """Serves requests until the file system is gone."""
    fenced = False
    while True:
        try:
            request = os.read(CONNECTION, MAX_WRITE + 4096)
        except OSError as e:
            if e.errno in (errno.ENODEV, errno.ECONNABORTED):
                return
            raise
        opcode, unique = struct.unpack_from("4xIQ", request)
        if opcode in UNANSWERED:
            continue
        reply, status = b"", errno.EIO
        try:
            if not fenced:
                reply = execute(image, opcode, request[REQUEST_HEADER:])
                reply, status = (b"", errno.ENOSYS) if reply is None else (reply, 0)
        except rbd.Error as e:
            print("<3>cannot access volume %s: %s" % (image.get_name(), e), file=sys.stderr, flush=True)
            # Blocklisted, or the lock is lost: another host may have written since, so this client must not recover.
            fenced = getattr(e, "errno", None) in (errno.ESHUTDOWN, errno.EROFS)
        try:
            os.write(CONNECTION, struct.pack("IiQ", 16 + len(reply), -status, unique) + reply)
        except FileNotFoundError:
            pass  # the request was aborted


def main(conf, user, keyring, pool, name, mode):
    settings = {"rbd_cache": "false"}  # a write is in Ceph when it is acknowledged
    if keyring:
        settings["keyring"] = keyring
    try:
        cluster = rados.Rados(conffile=conf, rados_id=user or None, conf=settings)
        cluster.connect()
        context = cluster.open_ioctx(pool)
        image = rbd.Image(context, name)
        if mode == "exclusive":
            image.lock_acquire(rbd.RBD_LOCK_MODE_EXCLUSIVE)  # librbd then refuses to hand the lock over
    except (rados.Error, rbd.Error) as e:
        print(e, flush=True)
        os._exit(getattr(e, "errno", None) or errno.EIO)
    print(flush=True)
    serve(image)
    image.close()  # releases the lock
    context.close()
    cluster.shutdown()


main(*sys.argv[1:])
