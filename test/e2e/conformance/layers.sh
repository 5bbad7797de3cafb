#!/bin/sh
# Writes the layers of the stand-in images into the directory $1. $2 is the result of programs.sh.
set -eu
umask 022
export LC_ALL=C.UTF-8 PATH="$PATH:/usr/sbin:/sbin"
out=$1 programs=$2 images=$2/images
mkdir "$out"

put() {
	mkdir -p "${1%/*}"
	cat >"$1"
}

mmdebstrap --mode=root --variant=essential --architectures=amd64 --dpkgopt=force-unsafe-io \
	--dpkgopt='path-exclude=/usr/share/doc/*' --dpkgopt='path-exclude=/usr/share/locale/*' \
	--dpkgopt='path-exclude=/usr/share/man/*' \
	--include=busybox,bind9-dnsutils,curl,iproute2,netcat-openbsd,nginx,procps,socat \
	--customize-hook='cp "$1/usr/bin/bash" "$1/usr/bin/sh.new" && mv "$1/usr/bin/sh.new" "$1/usr/bin/sh"' \
	trixie debian ./sources.list
# The tests' scripts are written for BusyBox. Its applets come first in the image busybox, and last in the others.
mkdir debian/busybox
chroot debian /usr/bin/busybox --install -s /busybox
# One test expects a message of ash from /bin/sh. Others give "sh" variables such as data-1, which Debian's ash drops.
ln -sf /usr/bin/bash debian/busybox/sh
mkdir -p busybox/usr/bin
ln -s busybox busybox/usr/bin/sh
ln -s busybox busybox/usr/bin/sysctl # Debian has it in sbin
rm -f debian/etc/hostname debian/etc/resolv.conf
find debian/dev -mindepth 1 -delete
put debian/pause <<'EOF'
#!/bin/sh
trap 'exit 0' INT TERM
sleep infinity &
wait
EOF
chmod +x debian/pause
echo 'It works!' | put debian/usr/share/nginx/html/index.html
put debian/etc/nginx/nginx.conf <<EOF
daemon off;
pid /tmp/nginx.pid;
error_log stderr;
events {}
http {
	access_log /dev/stdout;
	server {
		listen 80;
		root /usr/share/nginx/html;
	}
}
EOF

mkdir -p agnhost/uploads agnhost/etc
cp "$programs/agnhost" "$images"/agnhost/porter/localhost.* agnhost
ln -s agnhost agnhost/agnhost-2
{ cat debian/etc/passwd; echo 'user-defined-in-image:x:1000:1000::/:/bin/sh'; } >agnhost/etc/passwd
{ cat debian/etc/group; printf '%s\n' user-defined-in-image:x:1000: \
	group-defined-in-image:x:50000:user-defined-in-image; } >agnhost/etc/group

cp -r "$images/nautilus/html" nautilus
cp -r "$images/kitten/html" kitten
# The test of image volumes recognizes this image by the name of its original base.
echo 'NAME="Debian, as a stand-in for Alpine Linux"' | put kitten/etc/os-release

install -D -m 6755 "$programs/nonewprivs" nonewprivs/usr/local/bin/nnp
install -D "$programs/sample-apiserver" sample-apiserver/sample-apiserver
mmdebstrap --mode=root --variant=extract --architectures=amd64 --include=etcd-server trixie packages ./sources.list
install -D packages/usr/bin/etcd etcd/usr/local/bin/etcd

for layer in debian busybox agnhost nautilus kitten nonewprivs sample-apiserver etcd; do
	tar --numeric-owner -C $layer -c . | gzip -1 >"$out/$layer.tar.gz"
done
