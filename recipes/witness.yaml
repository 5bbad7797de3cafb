# The third vote beside two servers: the store, the guard and Ceph's monitor. Only a witness can install it.
include:
  - parts/base.yaml
  - parts/kernel.yaml
  - parts/network.yaml
  - parts/roostd.yaml
  - parts/slim.yaml
  - parts/ceph-monitor.yaml
name: witness
version: 0.1.0
description: a witness with the monitor of Ceph 18.2
architecture: amd64
component: {name: witness}

# An installation stick loads the image into memory, beside its compressed copy. Both must fit into 1 GiB.
kernel:
  modules:
    - drop: kernel/drivers/infiniband/**
    - drop: kernel/drivers/md/bcache/**
    - drop: kernel/drivers/md/dm-vdo/**
    - drop: kernel/drivers/net/ethernet/cavium/liquidio/**
    - drop: kernel/drivers/scsi/bnx2*/**    # host adapters for Fibre Channel and iSCSI
    - drop: kernel/drivers/scsi/be2iscsi/**
    - drop: kernel/drivers/scsi/elx/**
    - drop: kernel/drivers/scsi/fnic/**
    - drop: kernel/drivers/scsi/lpfc/**
    - drop: kernel/drivers/scsi/qed*/**
    - drop: kernel/drivers/scsi/qla*/**
    - drop: kernel/drivers/target/**
    - drop: kernel/fs/btrfs/**
    - drop: kernel/fs/ceph/**
    - drop: kernel/fs/nfs*/**
    - drop: kernel/fs/smb/**
    - drop: kernel/fs/xfs/**
    - drop: kernel/lib/test_*
    - drop: kernel/net/sunrpc/**
remove:
  - /usr/bin/perl*
  - /usr/lib/x86_64-linux-gnu/perl-base/**
  - /usr/lib/x86_64-linux-gnu/gconv/**
  - /usr/lib/udev/hwdb.d/**    # udev reads the compiled hwdb.bin

needs: {memory: 1GiB}
update: {tries: 2, gateSeconds: 300}
