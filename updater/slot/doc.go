// Package slot writes the root image of a release into a pair of partitions and verifies it.
//
// A host has two slots, a and b, each with a root and a verity partition (package images/disk). The initrd finds a
// slot only by its partition GUIDs, which are the two halves of the root hash. A slot gets random GUIDs before it is
// written, and its real GUIDs only after every block was read back from the medium and verified against the hash tree.
// A slot that can be found is therefore complete, and after a power cut at any earlier point it is simply absent.
//
// Blocks that already have the right content are not written, because releases share most blocks and flash wears out.
//
// Rejected: trusting the digest of the download (it proves nothing about the disk); a "valid" flag next to the data (a
// second source of truth that can disagree); reading back through the page cache (it returns the intended data, not
// the stored data).
package slot
