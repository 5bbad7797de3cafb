// Package rootfs implements the two formats of a root image: EROFS (the file system) and dm-verity (the hash tree that
// authenticates every block).
//
// The builder must write both without distribution tools, and the updater and the initrd must verify them before and
// during use. [Write] creates an image, [Hasher] computes its hash tree while the image is written, [Verify] checks
// both, and [Superblock.Target] returns the device-mapper table.
//
// Promises: the output is deterministic on any number of CPUs; images pass fsck.erofs and the kernel mounts them; hash
// trees pass veritysetup; a superblock is accepted only if this package could have written it; memory use is bounded
// for any image size.
//
// Rejected: erofs/go-erofs for writing (it copies hard links, has no UUID or label, and spools data twice);
// containerd/go-dmverity (single-threaded, and does not validate the parameters that it reads); compression inside the
// image (it defeats deltas and costs time on real-time CPUs; transfers are compressed instead).
package rootfs
