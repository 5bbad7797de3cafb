#!/bin/sh
# Writes the directory $1: Debian 13's Wine, with a prepared prefix. The working directory has apt's sources.list.
set -eu
umask 022
export PATH="$PATH:/usr/sbin:/sbin"
mmdebstrap --mode=root --variant=essential --architectures=amd64 --dpkgopt=force-unsafe-io \
	--include=wine,wine64 trixie "$1" sources.list
mount -t proc proc "$1/proc"
# Without the overrides, Wine would offer to download Mono and Gecko.
chroot "$1" env -i HOME=/root USER=ann WINEPREFIX=/prefix WINEDEBUG=-all WINEDLLOVERRIDES=mscoree,mshtml= \
	sh -ec '/usr/lib/wine/wine64 wineboot --init; /usr/lib/wine/wineserver --wait'
echo disable >"$1/prefix/.update-timestamp"
