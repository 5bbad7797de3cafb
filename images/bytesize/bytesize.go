// Package bytesize formats numbers of bytes for people to read.
//
// Promises: a size has the largest unit that fits it, and is accurate to two digits. It does not end in ".0".
//
// The result is rounded. It is therefore not for a size that a program reads, that a user must type again, or that a
// message compares with a limit from which it may differ only slightly.
package bytesize

import (
	"math"
	"strings"

	"github.com/dustin/go-humanize"
)

// Decimal formats a size in powers of 1000, as in "83 MB". It is for files, transfers and the labels of disks.
func Decimal(bytes int64) string { return format(bytes, humanize.Bytes) }

// Binary formats a size in powers of 1024, as in "1.5 GiB". It is for memory, and for what is configured in such units.
func Binary(bytes int64) string { return format(bytes, humanize.IBytes) }

func format(bytes int64, unsigned func(uint64) string) string {
	if bytes < 0 {
		return "-" + format(-max(bytes, -math.MaxInt64), unsigned)
	}
	return strings.Replace(unsigned(uint64(bytes)), ".0 ", " ", 1)
}
