"""Creates files of every kind in a directory, or prints everything about those in it: create|print DIRECTORY."""

import hashlib
import os
import stat
import struct
import sys


def write(name, content):
    with open(name, "wb") as f:
        f.write(content)


def create():
    os.makedirs("a/empty")
    for name in (b"a/text", b"a.text", b"\xff\xfe %41\n", b"n" * 255, b".kopiaignore"):
        write(name, b"*\n" + name)
    write("a/random", os.urandom(9_000_000))
    write("nothing", b"")
    with open("sparse", "wb") as f:
        f.seek(40 << 20)
        f.write(b"middle")
        f.truncate(80 << 20)
    os.link("a/text", "hard")
    os.symlink(b"/etc/\xff", "symbolic")
    os.mkfifo("fifo")
    os.mknod("device", stat.S_IFCHR | 0o600, os.makedev(1, 3))
    os.setxattr("hard", "user.binary", b"\0\xff")
    os.setxattr("a", "user.empty", b"")
    entries = (1, 7, -1), (2, 5, 1234), (4, 5, -1), (0x10, 5, -1), (0x20, 0, -1)
    acl = struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *e) for e in entries)
    os.setxattr("a", "system.posix_acl_default", acl)
    os.setxattr("a.text", "system.posix_acl_access", acl)
    for name in ("a", "hard", "symbolic"):
        os.chown(name, 1000, 2000, follow_symlinks=False)
        os.utime(name, ns=(0, 1_000_000_000_123_456_789), follow_symlinks=False)
    os.chmod("hard", 0o6751)


def describe(path):
    s = os.lstat(path)
    out = [path, oct(s.st_mode), s.st_uid, s.st_gid, s.st_mtime_ns, s.st_rdev]
    if stat.S_ISLNK(s.st_mode):
        return print(*out, os.readlink(path))
    out += [(name, os.getxattr(path, name)) for name in sorted(os.listxattr(path))]
    if stat.S_ISREG(s.st_mode):
        with open(path, "rb") as f:
            out += [s.st_nlink, hashlib.sha256(f.read()).hexdigest()]
    print(*out)
    for name in sorted(os.listdir(path)) if stat.S_ISDIR(s.st_mode) else []:
        describe(path + b"/" + name)


os.chdir(sys.argv[2])
create() if sys.argv[1] == "create" else describe(b".")
