"""Serves the requests of rbd.go. Package script provides serve and Refusal."""

import contextlib
import datetime
import json
import os
import struct
import time

import rados
import rbd

CHUNK = 512 << 10
WRITES = 4  # in flight
NEARLY_FULL = 0.8  # of a pool; Ceph warns at 0.85
TOO_FULL = 0.9  # for a restore; Ceph blocks all writes at 0.95
STAGING = ".roost-restore"
REPLACED = ".roost-replaced"  # ends the name of an image in the trash
DELETED = "+deleted"
ORIGIN = "roost.origin"  # metadata of a restored image: its own ID, which a copy does not share, and its identity
TRASH_SECONDS = 7 * 24 * 3600
FEATURES = (rbd.RBD_FEATURE_LAYERING | rbd.RBD_FEATURE_EXCLUSIVE_LOCK | rbd.RBD_FEATURE_OBJECT_MAP |
            rbd.RBD_FEATURE_FAST_DIFF | rbd.RBD_FEATURE_DEEP_FLATTEN)  # those that need no further arguments


def named_snapshots(image):
    """Returns the snapshots of an open image, without the removed ones that Ceph keeps for their clones."""
    return [s for s in image.list_snaps() if s["namespace"] != rbd.RBD_SNAP_NAMESPACE_TYPE_TRASH]


class Server:
    current = None  # the open image

    def connect(self, monitors, user, key, config, keyring):
        conf = {"keyring": keyring or "/dev/null", "rbd_cache": "false",
                "client_mount_timeout": "60", "rados_mon_op_timeout": "60", "rados_osd_op_timeout": "300"}
        if not config:
            conf.update(mon_host=monitors, key=key)
        self.cluster = rados.Rados(name=user, conffile=config or "/dev/null", conf=conf)
        self.cluster.connect()
        self.pools, self.checked = {}, 0
        self.writes, self.failures = [], {}  # completions of the open image; errno by image

    def pool(self, name):
        if name not in self.pools:
            self.pools[name] = self.cluster.open_ioctx(name)
            self.pools[name].set_osdmap_full_try()  # a full pool would block even the removal of snapshots
        return self.pools[name]

    def close(self):
        if self.current:
            self.await_writes(0)
            image, self.current = self.current[1], None
            image.close()

    def open(self, image, snapshot=None):
        """Keeps one image open. A snapshot gets no watch, which would keep others from deleting its image."""
        if not self.current or self.current[0] != (image, snapshot):
            self.close()
            pool, name = image.split("/", 1)
            opened = rbd.Image(self.pool(pool), name, snapshot=snapshot, read_only=snapshot is not None)
            self.current = (image, snapshot), opened
        return self.current[1]

    def versions(self, image):
        """Returns the snapshots of an open image by their versions, the oldest first."""
        snapshots = sorted(named_snapshots(image), key=lambda s: s["id"])
        return {f"{self.cluster.get_fsid()}/{image.id()}/{s['id']}/{s['name']}": s["name"] for s in snapshots}

    def stat(self, image, snapshot):
        self.close()
        opened = self.open(image, snapshot)
        try:
            parent = opened.parent_id()
        except rbd.ImageNotFound:
            parent = ""
        version = next(v for v, name in self.versions(opened).items() if name == snapshot)
        return {"size": opened.size(), "version": version, "parent": parent}

    def snapshot(self, image, snapshot):
        """Returns False unless the writes that began before the snapshot have completed."""
        opened = self.open(image)
        settled = bool(opened.features() & rbd.RBD_FEATURE_EXCLUSIVE_LOCK) or len(list(opened.watchers_list())) <= 1
        try:
            opened.create_snap(snapshot)
        except rbd.ReadOnlyImage:  # the kernel has the lock, and neither releases it nor takes the snapshot
            self.add_to_header(image, snapshot)
            settled = False
        self.close()
        return settled

    def add_to_header(self, image, snapshot):
        """Takes a snapshot as librbd does for an image without a lock (SnapshotCreateRequest.cc)."""
        opened, pool, name = self.open(image), self.pool(image.split("/")[0]), snapshot.encode()
        if opened.features() & (rbd.RBD_FEATURE_OBJECT_MAP | rbd.RBD_FEATURE_JOURNALING):
            raise Refusal("it is mapped exclusively, and has an object map; restart its pod or service group")
        if opened.features() & rbd.RBD_FEATURE_DATA_POOL:  # only that pool may allocate the ID
            raise Refusal("it is mapped exclusively, and has a data pool; map it without the option exclusive")
        header, number = "rbd_header." + opened.id(), pool.create_self_managed_snap()
        self.close()  # only the other clients must acknowledge
        user_namespace = struct.pack("<BBII", 1, 1, 4, 0)
        pool.execute(header, "rbd", "snapshot_add",
                     struct.pack("<I", len(name)) + name + struct.pack("<Q", number) + user_namespace)
        try:
            pool.notify(header, "", 5000)  # each client reads the header again before it responds
        except rados.Error as e:  # its later writes would change the snapshot
            self.remove_snapshot(image, snapshot)
            raise Refusal("the host that has mapped it does not respond") from e

    def remove_snapshot(self, image, snapshot):
        self.open(image).remove_snap(snapshot)
        self.close()

    def list(self, pool):
        names = [name for name in rbd.RBD().list(self.pool(pool)) if not name.endswith((STAGING, REPLACED))]
        return [names, rbd.RBD().namespace_list(self.pool(pool))]

    def describe(self, image, prefix):
        self.close()
        pool, name = image.split("/", 1)
        context = self.pool(pool)
        try:
            with rbd.Image(context, name, read_only=True) as i:
                metadata = dict(i.metadata_list())
                owner, _, origin = metadata.pop(ORIGIN, "").partition(" ")
                own = "" if i.old_format() else i.id()
                return {"size": i.size(), "features": i.features() & FEATURES, "metadata": metadata,
                        "order": i.stat()["order"], "stripeUnit": i.stripe_unit(), "stripeCount": i.stripe_count(),
                        "identity": origin if owner == own else own,
                        "users": [w["addr"] for w in i.watchers_list()],
                        "snapshots": [s["name"] for s in named_snapshots(i) if not s["name"].startswith(prefix)]}
        except rbd.ImageNotFound:
            return None

    def remove(self, image):
        self.close()
        pool, name = image.split("/", 1)
        try:
            with rbd.Image(self.pool(pool), name) as i:
                for s in list(i.list_snaps()) if name.endswith(STAGING) else []:
                    i.remove_snap2(s["name"], rbd.RBD_SNAP_REMOVE_UNPROTECT)
        except rbd.ImageNotFound:
            pass  # its creation or removal may have been interrupted
        try:
            rbd.RBD().remove(self.pool(pool), name)
        except rbd.ImageNotFound:
            pass

    def create(self, image, size, features, metadata, order, stripe_unit, stripe_count, identity):
        self.remove(image)
        pool, name = image.split("/", 1)
        rbd.RBD().create(self.pool(pool), name, size, old_format=False, features=features & FEATURES or None,
                         order=order or None, stripe_unit=stripe_unit or None, stripe_count=stripe_count or None)
        for key, value in (metadata or {}).items():
            self.open(image).metadata_set(key, value)
        if identity:
            self.open(image).metadata_set(ORIGIN, f"{self.open(image).id()} {identity}")

    def rename(self, image, before, after):
        """Changes the suffix of an image's name."""
        self.close()
        pool, name = image.split("/", 1)
        rbd.RBD().rename(self.pool(pool), name + before, name + after)

    def commit(self, images, prefix):
        suffix, aside = f".{int(time.time())}{REPLACED}", []
        for image, snapshot in images.items():
            if snapshot:
                self.open(image + STAGING).create_snap(snapshot)
                self.open(image + STAGING).protect_snap(snapshot)
        try:
            for image in [image for image in images if self.describe(image, prefix)]:
                for version in self.versions(self.open(image)).values():
                    if version.startswith(prefix):
                        self.remove_snapshot(image, version)
                self.rename(image, "", suffix)
                aside.append(image)
                old = self.describe(image + suffix, prefix)  # no further client finds it
                if old["users"] or old["snapshots"]:
                    raise Refusal("it is in use, or has got a snapshot")
        except (rados.Error, rbd.Error, Refusal):
            for image in aside:
                self.rename(image, suffix, "")
            raise
        for image in images:
            self.rename(image, STAGING, "")
        for image in aside:
            pool, name = image.split("/", 1)
            rbd.RBD().trash_move(self.pool(pool), name + suffix, TRASH_SECONDS)

    def diff(self, image, snapshot, since, offset, length):
        opened, chunks = self.open(image, snapshot), set()
        versions = self.versions(opened)
        names, base = list(versions.values()), versions.get(since)
        if since and (base is None or names.index(base) > names.index(snapshot)):
            return None
        if base != snapshot:
            # With whole_object, librbd uses the object map, and misses the changes of a rollback.
            opened.diff_iterate(offset, length, base, lambda start, size, _: chunks.update(
                range(start // CHUNK, (start + size + CHUNK - 1) // CHUNK)), include_parent=True, whole_object=False)
        return sorted(chunks)

    def read(self, image, snapshot, offset, length):
        return self.open(image, snapshot).read(offset, length, rados.LIBRADOS_OP_FLAG_FADVISE_NOCACHE)

    def write(self, image, offset, data):
        if time.monotonic() > self.checked + 5:
            self.checked = time.monotonic()
            if self.usage(image.split("/")[0]) > TOO_FULL:
                raise Refusal("its pool or the cluster is more than 90 % full; add disks or delete data")
        self.open(image)
        self.await_writes(WRITES - 1)
        self.check_writes(image)
        self.writes.append(self.open(image).aio_write(data, offset, lambda _: None))  # librbd copies the data

    def await_writes(self, limit):
        while len(self.writes) > limit:
            completion = self.writes.pop(0)
            completion.wait_for_complete_and_cb()
            if completion.get_return_value() < 0:
                self.failures[self.current[0][0]] = -completion.get_return_value()

    def check_writes(self, image):
        if image in self.failures:
            raise rbd.OSError("a write has failed: " + os.strerror(self.failures[image]), errno=self.failures[image])

    def flush(self, image):
        try:
            self.open(image).flush()
            self.close()
            self.check_writes(image)
        finally:
            self.failures.pop(image, None)

    def usage(self, pool):
        """A pool's own ratio ignores the data of other pools, so it is low for a small one in a full cluster."""
        _, out, _ = self.cluster.mon_command(json.dumps({"prefix": "df", "format": "json"}), b"")
        report = json.loads(out)
        return max(report["stats"]["total_used_raw_ratio"],
                   sum(p["stats"]["percent_used"] for p in report["pools"] if p["name"] == pool))

    def sweep(self, pool, prefix, keep):
        self.close()
        full, failure = self.usage(pool) > NEARLY_FULL, None
        for name in rbd.RBD().list(self.pool(pool)):
            try:
                if name.endswith(STAGING):
                    self.remove(f"{pool}/{name}")
                elif name.endswith(REPLACED):
                    rbd.RBD().trash_move(self.pool(pool), name, TRASH_SECONDS)
                else:
                    blocks = pool == "cinder" and (not name.startswith("volume-") or name.endswith(".deleted"))
                    self.sweep_image(pool, name, prefix, [] if full or blocks else keep)
            except rbd.ImageNotFound:
                pass  # it has just been deleted
            except rbd.Error as e:
                failure = e
        now = datetime.datetime.now(datetime.timezone.utc).replace(tzinfo=None)
        for entry in list(rbd.RBD().trash_list(self.pool(pool))):
            if entry["name"].endswith(REPLACED) and (full or entry["deferment_end_time"].replace(tzinfo=None) < now):
                self.remove_from_trash(pool, entry["id"])
        if failure:
            raise failure

    def remove_from_trash(self, pool, image_id):
        """Returns False if the image has clones, or if another client is removing it."""
        try:
            rbd.RBD().trash_remove(self.pool(pool), image_id, force=True)
        except (rbd.ImageHasSnapshots, rbd.ImageBusy, rbd.ImageNotFound):
            return False
        return True

    def purge(self, pool):
        for name in rbd.RBD().list(self.pool(pool)):
            if name.endswith(DELETED):
                with contextlib.suppress(rbd.ImageNotFound, rbd.ImageBusy, rbd.ImageExists):  # another client moves it
                    rbd.RBD().trash_move(self.pool(pool), name, 0)
        left = [entry["id"] for entry in rbd.RBD().trash_list(self.pool(pool)) if entry["name"].endswith(DELETED)]
        while removed := [image_id for image_id in left if self.remove_from_trash(pool, image_id)]:
            left = [image_id for image_id in left if image_id not in removed]

    def sweep_image(self, pool, name, prefix, keep):
        with rbd.Image(self.pool(pool), name, read_only=True) as image:
            own = {v: s for v, s in self.versions(image).items() if s.startswith(prefix)}
        for version, snapshot in own.items():
            if version not in (list(own)[:1] if keep is None else keep):
                self.remove_snapshot(f"{pool}/{name}", snapshot)


serve(Server(), rados.Error, rbd.Error)
