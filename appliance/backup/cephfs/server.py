"""Serves the requests of cephfs.go. A volume is the name of a subvolume of Kubernetes, or "" for all other files."""

import errno
import itertools
import json
import os
import re
import stat
import time
from urllib.parse import quote_from_bytes, unquote_to_bytes

import rados

GROUP = b"/volumes/kubernetes/"
SNAPSHOT = b"roost-backup-"
STAGING = b".roost-restore"
REPLACED = b".roost-replaced"
KEEP_SECONDS = 7 * 24 * 3600  # of a replaced subvolume
NEARLY_FULL, TOO_FULL = 0.8, 0.9  # as for images
# The root has this attribute once its files have been saved or restored. A new file system does not.
MARK, COMPLETE, INCOMPLETE = b"trusted.roost.backup", b"complete", b"incomplete"
MAJOR = 1 << 20  # CephFS numbers devices as the kernel does internally
QUOTA, NAMESPACE = b"ceph.quota", b"ceph.dir.layout.pool_namespace"
LAYOUT, POOL = b"ceph.dir.layout", b"ceph.dir.layout.pool"
PINS = {b"ceph.dir.pin": b"-1", b"ceph.dir.pin.distributed": b"0", b"ceph.dir.pin.random": b"0"}  # with their defaults
# Ceph's manager needs a layout on each group and on the data of each subvolume. It sets ceph.dir.subvolume by itself.
MANAGED = re.compile(rb"volumes/[^/]+/([^/]+/[0-9a-f-]{36}/)?")


def reserved(path):
    """Reports whether a path from the root belongs to Kubernetes, to Ceph's manager or to a restore."""
    return path.startswith(
        (GROUP[1:], b"volumes/_kubernetes:", b"volumes/_deleting/", b"volumes/_index/", STAGING + b"/"))


class Server:
    fs = snapshot = file = None

    def connect(self, monitors, user, key):
        conf = {"mon_host": monitors, "key": key, "keyring": "/dev/null", "client_mount_timeout": "60",
                "rados_mon_op_timeout": "60"}
        self.cluster = rados.Rados(name=user, conffile="/dev/null", conf=conf)
        self.cluster.connect()
        self.user, self.checked, self.written = user.removeprefix("client."), 0, []
        self.fs = Client(self.user, conf | {
            "client_permissions": "false", "client_quota": "false", "client_acl_type": "posix_acl",
            "client_oc_size": str(32 << 20), "client_oc_max_dirty": str(16 << 20), "client_cache_size": "4096"})

    def close(self):
        if self.fs:
            self.end_backup()
            self.fs.call("unmount")

    def command(self, send, prefix, **args):
        status, out, text = send(json.dumps({"prefix": prefix, **args}), b"")
        if status:
            raise OSError(-status, f"{prefix}: {text}")
        return out

    def subvolume(self, verb, volume, **args):
        return self.command(self.cluster.mgr_command, "fs subvolume " + verb, vol_name="cephfs",
                            group_name="kubernetes", sub_name=volume, **args)

    def path(self, volume):
        """Returns the directory with the files of a volume, or None."""
        if not volume:
            return b"/"
        out = self.fs.attempt((errno.ENOENT,), self.subvolume, "getpath", volume)
        return out and out.strip() + b"/"

    def usage(self):
        pools = json.loads(self.command(self.cluster.mon_command, "df", format="json"))["pools"]
        return max(p["stats"]["percent_used"] for p in pools if p["name"].startswith("cephfs."))

    def use(self, path, flags=os.O_RDONLY):
        """Keeps one file open, or none."""
        if self.file and self.file[0] != path:
            fd, self.file = self.file[1], None
            self.fs.call("close", fd)
        if path and not self.file:
            self.file = path, self.fs.at("open", path, flags | os.O_NOFOLLOW, 0o600)
        return path and self.file[1]

    def is_lost(self, volume, snapshot):
        if snapshot:
            return not self.fs.exists(GROUP + f"{volume}/.snap/{snapshot}".encode())
        return self.fs.attribute(b"/", MARK) != COMPLETE if not volume else self.path(volume) is None

    def exists(self, directory):
        return self.fs.exists(b"/" + directory.encode())

    def snapshots(self):
        """Returns DIRECTORY@NAME for each snapshot, except those of backups and of Kubernetes."""
        found = []
        for s in self.fs.query("dump snaps")["snaps"]:
            if s["name"].startswith(SNAPSHOT.decode()):
                continue
            directory = self.fs.attempt((errno.ENOENT, errno.ESTALE), self.fs.directory_path, s["ino"])
            if directory and not reserved(directory[1:].encode() + b"/"):
                found.append(f"{directory}@{s['name']}")
        return sorted(found)

    def start_backup(self, volume):
        """The snapshot is of the group, because one of the subvolume would block its deletion."""
        self.remove_snapshots()
        path, parent = self.path(volume), GROUP if volume else b"/"
        if not path:
            raise Refusal("it does not exist; restore it with roost backup restore --all, or exclude it")
        if not volume and self.fs.attribute(b"/", MARK) == INCOMPLETE:
            raise Refusal("its restore is incomplete; repeat that")
        self.snapshot = parent + b".snap/" + SNAPSHOT + os.urandom(8).hex().encode()
        self.fs.call("mkdir", self.snapshot, 0o755)
        self.top = self.snapshot + b"/" + path[len(parent):]
        self.walker = self.walk(volume)
        if not volume:
            self.fs.set_attribute(b"/", MARK, COMPLETE)

    def walk(self, volume):
        stack = [(b"", iter([b""]))]
        while stack:
            parent, names = stack[-1]
            if (name := next(names, None)) is None:
                stack.pop()
            elif volume or not reserved(parent + name):
                yield self.describe(parent + name, volume)
                if not name or name.endswith(b"/"):
                    stack.append((parent + name, iter(self.fs.names(self.top + parent + name))))

    def describe(self, relative, volume):
        path = self.top + relative
        s = self.fs.stat(path)
        entry = {key: s[key] for key in ("mode", "uid", "gid", "mtime")}
        entry["device"] = os.makedev(*divmod(s["device"], MAJOR))
        names = sorted(set(self.fs.fetch("llistxattr", path).split(b"\0")) - {b"", MARK})
        if stat.S_ISDIR(s["mode"]):
            names += [] if volume else [QUOTA, NAMESPACE, LAYOUT, *PINS]  # pods cannot set them
        elif s["links"] > 1:
            entry["inode"] = s["inode"]
        if stat.S_ISREG(s["mode"]):  # no client can set the ctime or the count of changes
            entry.update(size=s["size"], version="%x.%x.%x.%x" % (s["inode"], *s["ctime"], s["changes"]))
        elif stat.S_ISLNK(s["mode"]):
            entry["target"] = quote_from_bytes(self.fs.fetch("readlink", path))
        values = ((name, self.fs.attribute(path, name)) for name in names)
        return entry | {"path": quote_from_bytes(relative), "attributes": [
            {"name": quote_from_bytes(name), "value": quote_from_bytes(value)}
            for name, value in values if value not in (None, b"" if name == NAMESPACE else PINS.get(name))]}

    def entries(self):
        batch = list(itertools.islice(self.walker, 100))
        parent, name = os.path.split(self.snapshot)
        if not batch and name + b"/" not in self.fs.names(parent):  # reads may have returned zeros
            raise Refusal("its snapshot was removed while it was read")
        return batch

    def read(self, path, offset, length):
        return self.fs.read(self.use(self.top + unquote_to_bytes(path)), offset, length)

    def end_backup(self):
        self.use(None)
        if self.snapshot:
            self.snapshot = None
            self.remove_snapshots()

    def remove_snapshots(self):
        for parent in (b"/.snap/", GROUP + b".snap/"):
            for name in self.fs.attempt((errno.ENOENT,), self.fs.names, parent) or []:
                if name.startswith(SNAPSHOT):
                    self.fs.call("rmdir", parent + name)

    def sweep(self):
        self.remove_snapshots()
        self.discard("")
        limit = time.time() - KEEP_SECONDS * (self.usage() < NEARLY_FULL)
        for name in self.fs.attempt((errno.ENOENT,), self.fs.names, GROUP) or []:
            if name.endswith(STAGING + b"/") or name.endswith(REPLACED + b"/") and int(name.split(b".")[-2]) < limit:
                self.fs.remove_tree(GROUP + name)

    def remove(self, volume):
        self.fs.remove_tree(GROUP + volume.encode())

    def discard(self, volume):
        self.use(None)
        while self.written:
            self.fs.call("close", self.written.pop())
        self.fs.remove_tree((GROUP + volume.encode() if volume else b"/") + STAGING)

    def contents(self, top):
        """Returns the paths below a root that a replacement moves."""
        names = self.fs.names(top)
        if b"volumes/" in names:
            names += [b"volumes/" + name for name in self.fs.names(top + b"volumes/")]
        return [name for name in names if name != b"volumes/" and not reserved(name)]

    def check_unused(self, volume):
        own = self.user, json.loads(self.command(self.cluster.mon_command, "mgr stat", format="json"))["active_name"]
        for session in self.fs.query("session ls"):
            client = session.get("client_metadata", {})
            root = client.get("root", "/").rstrip("/").encode() + b"/"
            uses = root.startswith(GROUP + volume.encode() + b"/") if volume else not root.startswith(GROUP)
            if uses and client.get("entity_id") not in own:
                raise Refusal(f"it is in use by client.{client.get('entity_id')} on {client.get('hostname')}; " +
                              ("stop its pods first" if volume else "unmount it first"))

    def check(self, volume, directory):
        if directory:
            if self.exists(directory):
                raise Refusal(f"/{directory} exists already; choose another name")
        elif not volume:
            if self.contents(b"/"):
                self.check_unused(volume)
        elif self.fs.exists(base := GROUP + volume.encode()):
            self.check_unused(volume)
            if any(not name.startswith(b"_") for name in self.fs.names(base + b"/.snap")):
                raise Refusal("it has snapshots; delete them, or restore under another name")

    def stage(self, volume, directory):
        self.check(volume, directory)
        self.discard(volume)
        if volume:
            name = volume + STAGING.decode()
            self.subvolume("create", name, namespace_isolated=True)
            self.fs.remove_tree(b"/volumes/_kubernetes:" + name.encode() + b".meta")  # an empty list of its users
            self.top = self.path(name)
        else:
            self.top = b"/" + STAGING + b"/"
            self.fs.call("mkdir", self.top, 0o700)
        self.remove_acls(self.top)

    def remove_acls(self, path):
        for name in (b"system.posix_acl_access", b"system.posix_acl_default"):
            if self.fs.attribute(path, name) is not None:
                self.fs.at("lremovexattr", path, name)

    def create(self, entry):
        if time.monotonic() > self.checked + 5:
            self.check_space()
        path, mode = self.top + unquote_to_bytes(entry["path"]), entry["mode"]
        if stat.S_ISREG(mode):
            self.use(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL)
        elif stat.S_ISLNK(mode):
            self.fs.call("symlink", unquote_to_bytes(entry["target"]), path)
        elif not stat.S_ISDIR(mode):
            device = entry.get("device", 0)
            self.fs.at("mknod", path, mode, os.major(device) * MAJOR + os.minor(device))
        else:
            if path != self.top:
                self.fs.at("mkdir", path, 0o700)
            self.set_layout(path, entry)  # its files inherit that

    def set_layout(self, path, entry):
        if MANAGED.fullmatch(path.removeprefix(b"/" + STAGING + b"/")):  # backups of release 0.4 have no layouts
            self.fs.set_attribute(path, POOL, self.fs.attribute(b"/", POOL))
        # A layout is invalid if the file system no longer has its pool. The backup has reported that pool.
        self.fs.attempt((errno.EINVAL,), self.set_attributes, path, entry, lambda name: name == LAYOUT)
        self.set_attributes(path, entry, lambda name: name == NAMESPACE)

    def check_space(self):
        if self.usage() > TOO_FULL:
            raise Refusal("its pool is more than 90 % full; add disks or delete data")
        self.checked = time.monotonic()

    def write(self, offset, data):
        if time.monotonic() > self.checked + 5:
            self.check_space()
        self.fs.write(self.file[1], offset, data)

    def link(self, path, existing):
        self.fs.call("link", self.top + unquote_to_bytes(existing), self.top + unquote_to_bytes(path))

    def set_attributes(self, path, entry, wanted):
        for a in entry.get("attributes", []):
            if wanted(name := unquote_to_bytes(a["name"])):
                self.fs.set_attribute(path, name, unquote_to_bytes(a["value"]))

    def finish(self, entry, path=None):
        path, mode = path or self.top + unquote_to_bytes(entry["path"]), entry["mode"]
        if path == self.top:
            self.root = entry
        if stat.S_ISREG(mode):
            self.written.append(self.file[1])
            self.file = None
            if self.fs.stat(path)["size"] != entry.get("size", 0):  # it ends with a hole
                self.fs.set(path, SET_SIZE, size=entry["size"])
        self.fs.set(path, SET_OWNER | SET_MTIME | SET_MODE * (not stat.S_ISLNK(mode)), mode, entry.get("uid", 0),
                    entry.get("gid", 0), mtime=entry["mtime"])
        self.set_attributes(path, entry, lambda name: name == QUOTA or not name.startswith(b"ceph.") and name != MARK)
        # A random pin is invalid above a limit in ceph config. The backup has reported that option.
        self.fs.attempt((errno.EINVAL,), self.set_attributes, path, entry, lambda name: name in PINS)
        if len(self.written) >= 256:
            self.flush()

    def flush(self):
        """Writes many files at once. Only fsync reports that the write of one has failed."""
        self.fs.call("sync_fs")
        while self.written:
            self.fs.call("fsync", self.written[-1], 1)
            self.fs.call("close", self.written.pop())

    def commit(self, volume, directory, quota):
        """Returns the directory that has the former files, if the operator must delete it."""
        self.flush()
        self.check(volume, directory)
        aside = None
        if volume:
            self.commit_subvolume(volume, quota)
        elif directory:
            self.fs.rename(self.top, b"/" + directory.encode())
        else:
            aside = self.commit_root()
        self.fs.call("sync_fs")
        return aside

    def commit_subvolume(self, volume, quota):
        """Ceph cannot rename a subvolume, but it is only a directory whose file .meta has its path."""
        base, old = GROUP + volume.encode(), self.path(volume)
        quota = max(quota, int(old and self.fs.attribute(old, b"ceph.quota.max_bytes") or 0))
        self.fs.set_attribute(self.top, b"ceph.quota.max_bytes", b"%d" % quota)
        meta = base + STAGING + b"/.meta"
        text = self.fs.read(self.use(meta, os.O_RDWR), 0, 1 << 16).replace(base + STAGING + b"/", base + b"/")
        self.fs.write(self.file[1], 0, text)
        self.fs.set(meta, SET_SIZE, size=len(text))
        self.fs.call("fsync", self.file[1], 0)
        self.use(None)
        if self.fs.exists(base):
            aside = base + b".%d" % time.time() + REPLACED
            self.fs.rename(base, aside)
            try:
                self.check_unused(volume)  # no further client can mount it now
            except Refusal:
                self.fs.rename(aside, base)
                raise
        self.fs.rename(base + STAGING, base)

    def commit_root(self):
        aside = time.strftime("/replaced-%Y%m%dT%H%M%SZ/", time.gmtime()).encode()
        self.fs.set_attribute(b"/", MARK, INCOMPLETE)
        if old := self.contents(b"/"):
            self.fs.call("mkdir", aside, 0o700)
        for source, names, destination in ((b"/", old, aside), (self.top, self.contents(self.top), b"/")):
            for name in names:
                if name.startswith(b"volumes/") and not self.fs.exists(destination + b"volumes"):
                    self.fs.call("mkdir", destination + b"volumes", 0o755)
                self.fs.rename(source + name, destination + name)
        self.discard("")
        self.remove_acls(b"/")
        self.set_layout(b"/", self.root)
        self.finish(self.root, b"/")
        self.fs.set_attribute(b"/", MARK, COMPLETE)
        return aside.decode().rstrip("/") if old else None


serve(Server(), OSError, rados.Error)
