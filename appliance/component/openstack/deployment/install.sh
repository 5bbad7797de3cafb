# Moves restored files into place. The arguments are an owner, a file and its destination, for each of them.
# The last one is missing while the others change, so a power cut leaves no VM that starts with a part of them.
each() {
	action=$1
	shift
	while [ $# -gt 0 ]; do
		owner=$1 file=$2 to=$3 dir=${3%/*} next=${3%/*}/.restored-${3##*/}
		$action
		shift 3
	done
}
prepare() {
	[ -d "$dir" ] || install -d -o "$owner" -g "$owner" "$dir"
	chown "$owner:$owner" "$file"
	mv -f "$file" "$next" # it may be on another file system
	sync "$next" "$dir" "$dir/.."
}
commit() {
	mv -f "$next" "$to"
	sync "$dir"
}
each prepare "$@"
if [ $# -gt 3 ]; then
	rm -f "$to"
	sync "$dir"
fi
each commit "$@"
