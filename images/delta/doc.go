// Package delta makes and applies the difference between two releases, the base and the target.
//
// A patch describes one part in the manner of bsdiff (Percival, "Naive differences of executable code", 2003): ranges
// of the base that mostly agree with the target, the byte-wise differences in them, and the other bytes as literals.
// Code that has moved differs only in its addresses, so the differences compress well. [Encode] finds the ranges with
// a hash index instead of bsdiff's suffix array, which would need many times the size of the base.
//
// A patch is a sequence of independent segments. All numbers are varints of encoding/binary.
//
//	segment = output size (at most 4 MiB), section of commands, differences, section of literals
//	section = length, zstd frame of that length
//	command = change of the base offset (signed), bytes to add to the base, bytes to insert
//	differences in schema 1 = section with one byte for each added byte
//	differences in schema 2 = section with the number of zeros before each other byte, section of those bytes
//
// The base offset is 0 at the start of a segment, and advances with the added bytes.
//
// Compression spreads a small change over an entire archive of the initrd. The patch of a UKI therefore describes the
// content of the changed archives, which the host compresses again; see [Frames].
//
// Promises: a delta is unsigned and untrusted. For any input, the decoder uses a fixed amount of memory, and returns
// at most the size that the signed release states. It verifies the root image by its hash tree, and the caller verifies
// the signed digests of the other parts. The encoder is deterministic, so an interrupted transfer can resume with a
// delta that was made again.
//
// Rejected: fetching missing blocks or chunks (moved code defeats it); zstd with the base as its dictionary (the
// decoder needs the base in memory); patches of single files (larger, and they depend on the file system); chains of
// deltas; a table of segments in the config (no reader needs random access).
package delta
