# Removes orphaned volumes from Ceph. Arguments: ceph.conf, and the keyring of the Ceph user cinder.
#
# Cinder keeps a deleted volume as volume-ID.deleted while clones need a snapshot of it, and removes both with the last
# clone. After a power cut in between, or if an earlier release deleted the clone, they would remain forever. Such a
# volume is removed only if all of its snapshots are clone snapshots and no clone is left. Nothing else is touched.
ceph="--conf $1 --id cinder --keyring $2" # roostd substitutes the current name of the user

snapshots() { rbd $ceph snap ls "cinder/$1" | awk 'NR > 1 { print $2 }'; }

# Listing children fails if the volume was just removed.
unneeded() {
	children=$(rbd $ceph children --all "cinder/$1") && [ -z "$children" ] &&
		! snapshots "$1" | grep -qv '\.clone_snap$'
}

deleted() { rbd $ceph ls cinder | grep -Ex 'volume-[0-9a-f-]{36}\.deleted'; }

orphans() { for volume in $(deleted); do if unneeded "$volume"; then echo "$volume"; fi; done; }

# A removed volume may itself have been a clone, so removing it can orphan another.
removed=yes
while [ "$removed" ] && list=$(orphans) && [ "$list" ]; do
	removed=
	sleep 1m # cinder may be about to remove them itself
	for volume in $list; do
		unneeded "$volume" || continue
		for snapshot in $(snapshots "$volume"); do
			rbd $ceph snap unprotect "cinder/$volume@$snapshot" # Ceph refuses this while a clone exists
			rbd $ceph snap rm --no-progress "cinder/$volume@$snapshot"
		done
		rbd $ceph rm --no-progress "cinder/$volume" && removed=yes && echo "removed cinder/$volume, which no clone needs"
	done
done
