# Replaces the passphrase of an encrypted disk. Arguments: the disk, and the file with its desired passphrase. Those of
# other generations are in FILE.N. It adds before it removes, so one of them opens the disk after any interruption.
set -e
opens() { cryptsetup open --test-passphrase --key-file "$1" "$disk" 2>/dev/null; }
disk=$1
for other in "$2".[0-9]*; do
	if [ ! -e "$other" ] || cmp -s "$other" "$2" || ! opens "$other"; then continue; fi
	opens "$2" ||
		cryptsetup luksAddKey --pbkdf pbkdf2 --pbkdf-force-iterations 1000 --key-file "$other" "$disk" "$2"
	opens "$2"
	cryptsetup luksRemoveKey "$disk" "$other"
done
