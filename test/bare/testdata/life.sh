# The first hour with the Debian package: as root of a bare Debian, and as ann, who may sudo and types the quick start.
export DEBIAN_FRONTEND=noninteractive
install() { apt-get install -qy --no-install-recommends "$@"; }
ann() { su --login ann --command "$1"; }
typed() {
	local begun=$SECONDS
	ann "$2 bash -exo pipefail /test/quickstart/$1.sh"
	echo "figure: $1: $((SECONDS - begun)) s"
}
inside='sudo env PATH="$PATH" roost lab exec --'
# Neither an upgrade nor a removal may touch the user's files or the processes of the lab.
userstate() {
	find /home/ann /root/.config -type f -printf '%p %i %s %T@\n' | sort
	grep -lz '^roost-lab-keeper$' /proc/[0-9]*/cmdline 2>/dev/null || true # others end meanwhile
}
useradd --create-home --shell /bin/bash ann
echo 'ann ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/ann
for program in go gcc make git; do if type $program; then exit 1; fi; done
install ca-certificates uidmap
install apparmor # which Debian has; Debian 12's cannot read the package's profile
find / -xdev | sort >/tmp/before

install /packages/old.deb
ls /usr/share/doc/roost/docs/start/quickstart.md
typed build
ann 'roost image inspect out/depot && roost image disk out/depot out/edge.raw && roost image iso out/depot out/edge.iso'
typed lab
typed site "$inside"
typed update "$inside" | tee /tmp/hosts
for host in controller-0 worker-0; do grep -E "^$host .* edge 2\.0\.0 +committed" /tmp/hosts; done
typed controllers "$inside"
[ "$(ann "$inside roost host list" | grep -cE '^controller-[012] .* available')" = 3 ]

userstate >/tmp/userstate
[ "$(grep -c ^/proc/ /tmp/userstate)" = 4 ]
install /packages/new.deb
if [ -e /etc/apparmor.d/abi/4.0 ]; then [ -e /etc/apparmor.d/roost ]; else [ ! -e /etc/apparmor.d/roost ]; fi
userstate | diff /tmp/userstate -
ann "$inside roost host list" | grep -E '^worker-0 .* available'

userstate >/tmp/userstate # roost has saved the addresses of the controllers
apt-get purge -qy roost
userstate | diff /tmp/userstate -
left=$(find / -xdev | grep -vE '^/(home/ann|root|tmp|var/(cache|log|lib/(apt|dpkg)))(/|$)' | sort | comm -13 /tmp/before -)
[ -z "$left" ]
