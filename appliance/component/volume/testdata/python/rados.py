"""A fake of Ceph's module rados for export.py. See rbd.py."""


class Error(Exception):
    pass


class Rados:
    def __init__(self, **_):
        self.pool = None

    def open_ioctx(self, pool):
        self.pool = pool
        return self

    def connect(self):
        pass

    close = shutdown = connect
