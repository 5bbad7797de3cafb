package main

// appArmor is the profile that lets users build on Ubuntu, where AppArmor (since 23.10) denies user namespaces to
// programs without a profile. It restricts nothing; podman and others ship the same.
const appArmor = `# This profile allows everything. AppArmor can keep user namespaces from programs without a profile, and roost build
# needs them. Changes belong in local/roost: each version of the package replaces this file.
abi <abi/4.0>,
include <tunables/global>

profile roost /usr/bin/roost flags=(unconfined) {
  userns,

  include if exists <local/roost>
}
`

// postinst installs the profile only if the parser accepts it. AppArmor before 4.0 cannot parse it and does not need
// it, and would report an error at every boot.
const postinst = `#!/bin/sh
set -e
profile=/usr/share/roost/apparmor
if [ "$1" = configure ] && apparmor_parser --skip-kernel-load --skip-cache $profile >/dev/null 2>&1; then
	cp $profile /etc/apparmor.d/roost
	if aa-enabled --quiet 2>/dev/null; then
		apparmor_parser --replace --write-cache --skip-read-cache /etc/apparmor.d/roost || true
	fi
fi
`

// postrm leaves a loaded profile in place until the next reboot, because a lab may be running under it.
const postrm = `#!/bin/sh
set -e
case "$1" in
remove | purge) rm -f /etc/apparmor.d/roost ;;
esac
`
