# Copies the control plane's local directories to its volume. Arguments: the mount point, then the directories.
#
# The rename of the local databases is the point of no return. Until then they may be used again, so each attempt
# copies them anew. A complete copy of other databases is never replaced: this host was reinstalled or restored since.
set -e
volume=$1 local=/var/lib/mysql
shift
[ -s $local/copy-id ] || { cat /proc/sys/kernel/random/uuid >$local/copy-id && sync -f $local; }
if [ -e "$volume/copy-id" ] && ! cmp -s "$volume/copy-id" $local/copy-id; then
	echo "the volume has the databases already"
	mkdir -p $local/data
else
	[ -d $local/data/mysql ] || { echo "neither this host nor the volume has the databases" >&2 && exit 1; }
	rm -f "$volume/copy-id" && sync -f "$volume"
	for dir; do
		rm -rf "${volume:?}/${dir##*/}"
		cp -aT "$dir" "$volume/${dir##*/}"
	done
	sync -f "$volume"
	mv "$volume/mysql/copy-id" "$volume/copy-id"
	sync -f "$volume"
fi
mv -T $local/data $local/moved
sync -f $local
