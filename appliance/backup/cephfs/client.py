"""A client of CephFS. Ceph's own binding rounds times to seconds, and fails on names that are not UTF-8."""

import ctypes
import errno
import json
import os
import stat
import struct

STATX = struct.Struct("@5IH5Q8qQ")  # struct ceph_statx
ALL_STATS, NOFOLLOW = 0x1FFF, 0x100
SET_MODE, SET_OWNER, SET_MTIME, SET_SIZE = 1, 2 | 4, 8, 32


class Client:
    """Paths are absolute, and bytes. No method follows a symbolic link at the end of a path."""

    def __init__(self, user, conf):
        self.library, self.handle, self.cwd = ctypes.CDLL("libcephfs.so.2"), ctypes.c_void_p(), None
        self.buffer = ctypes.create_string_buffer(4 << 20)
        if self.library.ceph_create(ctypes.byref(self.handle), user.encode()):
            raise OSError(errno.ENOMEM, "cannot create a client")
        for key, value in conf.items():
            self.call("conf_set", key.encode(), value.encode())
        self.call("select_filesystem", b"cephfs")
        self.call("mount", b"/")

    def call(self, function, *args):
        args = [ctypes.c_int64(a) if isinstance(a, int) else a for a in args]
        result = getattr(self.library, "ceph_" + function)(self.handle, *args)
        if result < 0:
            raise OSError(-result, f"{function}: {os.strerror(-result)}")
        return result

    def attempt(self, ignored, function, *args):
        """Calls a method, and returns None after one of some errors."""
        try:
            return function(*args)
        except OSError as e:
            if e.errno not in ignored:
                raise

    def at(self, function, path, *args):
        """Saves the lookup of each parent, which takes a request in a snapshot."""
        parent, name = os.path.split(path.rstrip(b"/") or b"/.")
        if parent != self.cwd:
            self.cwd = None
            self.call("chdir", parent)
            self.cwd = parent
        return self.call(function, name, *args)

    def names(self, path):
        """Returns the sorted names in a directory. Those of directories end with a slash."""
        directory, entry, out = ctypes.c_void_p(), ctypes.create_string_buffer(512), []
        self.call("opendir", path, ctypes.byref(directory))
        try:
            while self.call("readdir_r", directory, entry):
                name = ctypes.string_at(ctypes.addressof(entry) + 19)  # d_name, after d_type
                if name not in (b".", b".."):
                    out.append(name + b"/" if entry[18] == b"\4" else name)
        finally:
            self.call("closedir", directory)
        out.sort()
        return out

    def stat(self, path):
        self.at("statx", path, self.buffer, ALL_STATS, NOFOLLOW)
        _, _, links, uid, gid, mode, inode, size, _, _, device, *times, changes = STATX.unpack_from(self.buffer)
        return {"links": links, "uid": uid, "gid": gid, "mode": mode, "inode": inode, "size": size, "device": device,
                "ctime": times[2:4], "mtime": times[4:6], "changes": changes}

    def exists(self, path):
        self.cwd = None  # others may have renamed it
        return self.attempt((errno.ENOENT, errno.ENOTDIR), self.stat, path) is not None

    def set(self, path, mask, mode=0, uid=0, gid=0, size=0, mtime=(0, 0)):
        values = STATX.pack(0, 0, 0, uid, gid, mode, 0, size, 0, 0, 0, 0, 0, 0, 0, *mtime, 0, 0, 0)
        self.at("setattrx", path, values, mask, NOFOLLOW)

    def fetch(self, function, *args):
        return ctypes.string_at(self.buffer, self.at(function, *args, self.buffer, len(self.buffer)))

    def attribute(self, path, name):
        return self.attempt((errno.ENODATA,), self.fetch, "lgetxattr", path, name)

    def set_attribute(self, path, name, value):
        self.at("lsetxattr", path, name, value, len(value), 0)

    def read(self, fd, offset, length):
        return ctypes.string_at(self.buffer, self.call("read", fd, self.buffer, min(length, len(self.buffer)), offset))

    def write(self, fd, offset, data):
        if self.call("write", fd, data, len(data), offset) != len(data):
            raise OSError(errno.EIO, "short write")

    def rename(self, old, new):
        self.cwd = None
        self.call("rename", old.rstrip(b"/"), new.rstrip(b"/"))

    def remove_tree(self, top):
        if not self.exists(top):
            return
        stack = [(top.rstrip(b"/") + b"/" * stat.S_ISDIR(self.stat(top.rstrip(b"/"))["mode"]), False)]
        while stack:
            path, emptied = stack.pop()
            if path.endswith(b"/") and not emptied:
                stack += [(path, True)] + [(path + name, False) for name in self.names(path)]
            else:
                self.at("rmdir" if emptied else "unlink", path)
        self.cwd = None

    def directory_path(self, number):
        """Returns the path of the directory with an inode number as text, or None."""
        inode = ctypes.c_void_p()
        self.call("ll_lookup_inode", number, ctypes.byref(inode))  # the server describes only the inodes in its cache
        try:
            description = self.query("dump inode", number=number)
        finally:
            self.call("ll_put", inode)
        return description and (description["path"] or "/")

    def query(self, prefix, **args):
        """Sends a command to the first metadata server, with which each client has a session."""
        text = json.dumps({"prefix": prefix, "format": "json", **args})
        out, length = ctypes.c_void_p(), ctypes.c_size_t()
        status, ignored = ctypes.c_void_p(), ctypes.c_size_t()
        self.call("mds_command", b"cephfs:0", (ctypes.c_char_p * 1)(text.encode()), 1, b"", 0,
                  *map(ctypes.byref, (out, length, status, ignored)))
        result = ctypes.string_at(out, length.value)
        self.library.ceph_buffer_free(out)
        self.library.ceph_buffer_free(status)
        return json.loads(result.decode(errors="replace"), strict=False) if result else None
