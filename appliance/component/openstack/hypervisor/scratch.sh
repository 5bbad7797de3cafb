# Creates an empty swap or ephemeral disk. The arguments are its owner, its file, and its size in MiB.
owner=$1 file=$2 size=$3 dir=${2%/*}
[ -d "$dir" ] || install -d -o "$owner" -g "$owner" "$dir"
cd "$dir"
rm -f .empty.raw
truncate -s "$size"M .empty.raw
case $file in *.swap) mkswap -q .empty.raw ;; esac
qemu-img convert -f raw -O qcow2 .empty.raw .empty.qcow2
rm .empty.raw
chown "$owner:$owner" .empty.qcow2
sync .empty.qcow2
mv -n .empty.qcow2 "$file"
