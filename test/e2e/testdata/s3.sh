#!/bin/sh
# Runs an S3 server outside the site: Ceph's gateway on a cluster of its own, which is in memory. It has the bucket backups.
# Arguments: the endpoint as ADDRESS:PORT, the access key, and its secret.
set -eu
mkdir -p /tmp/s3/osd
cd /tmp/s3
export CEPH_CONF=/tmp/s3/ceph.conf CEPH_ARGS=
cat >ceph.conf <<END
[global]
fsid = 5f0c8a52-3c1e-4d0a-9b57-0e5d6c1b7a33
mon host = v2:127.0.0.1:3399
public addr = 127.0.0.1
auth cluster required = none
auth service required = none
auth client required = none
ms client mode = crc
ms mon client mode = crc
run dir = /tmp/s3
log file = /tmp/s3/\$name.log
mon data = /tmp/s3/mon
mon cluster log to file = false
mon data avail crit = 0
osd data = /tmp/s3/osd
osd class dir = $(echo /usr/lib/*/rados-classes)
osd objectstore = memstore
osd op queue = wpq
memstore device bytes = 8G
osd pool default size = 1
osd pool default pg autoscale mode = off
osd pool default pg num = 4
osd crush chooseleaf type = 0
rgw data = /tmp/s3
rgw frontends = beast endpoint=$1
rgw thread pool size = 16
END
ceph-mon --id a --mkfs --public-addrv '[v2:127.0.0.1:3399]'
ceph-mon --id a --public-addrv '[v2:127.0.0.1:3399]'
ceph osd create
ceph-osd --id 0 --mkfs
ceph-osd --id 0
radosgw-admin user create --uid backups --display-name backups --access-key "$2" --secret-key "$3" >/dev/null
exec radosgw --foreground
