// Package xz decompresses the .xz format (version 1.1.0 of its specification) as Debian uses it: streams of LZMA2
// blocks, with every check value verified.
//
// It exists for speed. Decompression is the largest part of a cold build, because packages are xz-compressed, and so
// is every kernel module in them. It is tuned for modern CPUs: chunks are decoded from one flat buffer into another
// without bounds checks in the bit loops, and unpredictable bits are selected by masks instead of branches.
//
// Promises: the output equals that of liblzma, or there is an error. Data read before an error is unverified and must
// not be used. Memory is bounded by the dictionary limit, and grows only with the actual output.
//
// Not supported: the filters for executables and delta coding, which dpkg-deb and kbuild do not use, and LZMA1
// (.lzma).
//
// Rejected: github.com/ulikunitz/xz and github.com/therootcompany/xz, which are correct and pure Go but slower (see
// BenchmarkDecoders); liblzma through cgo, because the builder must cross-compile with Go alone.
package xz
