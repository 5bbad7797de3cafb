"""A fake of Ceph's module rbd for export.py, on the image files of package volumetest.

Writes are lost unless they are flushed. While the file "blocklisted" exists, all I/O fails; while "cut-off"
exists, it waits.
"""

import errno
import os
import time

RBD_LOCK_MODE_EXCLUSIVE = 0
DIR = os.environ["ROOST_RBD_DIR"]


class Error(Exception):
    def __init__(self, number):
        super().__init__(os.strerror(number))
        self.errno = number


class Image:
    def __init__(self, context, name):
        self.name, self.unflushed = name, []
        self.file = os.open(os.path.join(DIR, context.pool + "@" + name), os.O_RDWR)

    def check(self):
        while os.path.exists(os.path.join(DIR, "cut-off")):
            time.sleep(0.1)
        if os.path.exists(os.path.join(DIR, "blocklisted")):
            raise Error(errno.ESHUTDOWN)

    def lock_acquire(self, _):
        if os.path.exists(os.path.join(DIR, "locked")):
            raise Error(errno.EROFS)

    def get_name(self):
        return self.name

    def size(self):
        return os.fstat(self.file).st_size

    def read(self, offset, size):
        self.check()
        data = bytearray(os.pread(self.file, size, offset))
        for at, written in self.unflushed:
            start, end = max(at, offset), min(at + len(written), offset + size)
            if start < end:
                data[start - offset:end - offset] = written[start - at:end - at]
        return bytes(data)

    def write(self, data, offset):
        self.check()
        self.unflushed.append((offset, data))
        return len(data)

    def write_zeroes(self, offset, size):
        self.write(bytes(size), offset)

    def flush(self):
        self.check()
        for offset, data in self.unflushed:
            os.pwrite(self.file, data, offset)
        self.unflushed = []

    def close(self):
        os.close(self.file)
