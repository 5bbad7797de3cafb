#!/bin/sh
# Runs Tempest from the root $1 in the working directory, which has its configuration and the cloud's credentials.
# It needs mount and PID namespaces of its own.
set -eu
root=$1
shift
. ./openrc
export OS_AUTH__ADMIN_USERNAME="$OS_USERNAME" OS_AUTH__ADMIN_PASSWORD="$OS_PASSWORD" OS_IDENTITY__URI_V3="$OS_AUTH_URL" \
	OS_DASHBOARD__DASHBOARD_URL="${OS_AUTH_URL%:*}/" SSL_CERT_FILE=/tmp/ca.crt HOME=/tmp PYTHONUNBUFFERED=1
mount --rbind /dev "$root/dev"
mount -t proc proc "$root/proc"
mount --bind . "$root/tmp"
chroot "$root" busybox httpd -p 10.77.0.1:80 -h /srv # for glance's downloads
exec unshare --root "$root" --wd /tmp tempest run --config-file tempest.conf --exclude-list excluded "$@"
