// Package repository stores backups of disks and files in a kopia repository: deduplicated, compressed and encrypted.
//
// A backup is a kopia snapshot of one item, such as a VM. Its root has the item's files, and a directory for each disk.
// A disk consists of chunks of 512 KiB, or of 4 MiB if release 0.4 has begun its item. Chunk N is the file N in the
// directory of its GiB, both with eight decimal digits, and a chunk of zeros has no file. The snapshot's description is
// a [Backup] in JSON. The program kopia reads all of this; it opens a repository on an SMB share as a file system.
//
// A tree of files or objects is the ordinary directory tree, and the file tree.jsonl, which lists each [Entry]. Kopia's
// entries have no extended attributes, hard links or special files, and only UTF-8 names, so restores use the list.
//
// Promises:
//   - A backup exists entirely or not at all, and needs no other backup. A failed one harms no earlier one.
//   - A chunk is taken from the previous backup only if the disk's source can list the changes since exactly that
//     version. Otherwise the disk is read in full.
//   - A file is taken from the previous backup only if its source reports the same version, whatever its times are.
//   - The target and the site's root key suffice to read it; see [Unlock].
//   - Reads return the saved bytes or an error. Error correction repairs flipped bits. Larger damage that
//     [Repository.Verify] has found is replaced by the next backup that contains the same data.
//   - [Repository.Prune] deletes nothing while anything is inconsistent, and no object that kopia has not written.
//   - An index with missing or damaged blobs is rebuilt from the packs; in memory, if the repository is read-only.
//   - A request is repeated for five minutes while the target is unreachable. Then its operation fails.
//   - With [Config.Lock], the state of the repository at any time can be read for that long afterwards (lock.go).
//   - Small contents that are stored together are read with one request.
//   - Disks and trees are streamed. Only kopia's index grows with the data, by about 35 MB for a million chunks
//     or files. A restore also keeps one path of each file with several hard links.
//     [Repository.Prune] and [Repository.Verify] keep the ID of each file, and the list has each backup.
//
// Rejected: restic, which reads an entire disk each time; files of rbd export-diff, whose chains and pruning would be a
// format of our own; kopia's uploader, which would have to infer the changed chunks from invented modification times,
// and misses a changed file whose time was preserved; kopia's retention, which counts back from the latest date, so
// that one wrong clock expires all other backups; kopia's setting for Object Lock, which trusts the local clock and
// omits the sealed password; a smaller splitter, whose chunks each need a request for their list of parts; and a local
// cache of contents, which would hide damage.
package repository
