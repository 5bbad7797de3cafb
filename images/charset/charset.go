// Package charset converts the text files that users supply to UTF-8. Programs on Windows write byte order marks, and
// Windows PowerShell writes UTF-16.
//
// Promises: only a byte order mark selects an encoding. Data without one is unchanged, so it may be binary, and a
// caller that needs valid UTF-8 checks the result and reports the mistake.
//
// Rejected: guessing UTF-16 without a mark, and falling back to a code page. A wrong guess yields wrong text and no
// error.
package charset

import (
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Decode removes a byte order mark, and converts the UTF-16 that it may announce.
func Decode(data []byte) []byte {
	text, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), data) // it replaces invalid UTF-16 with U+FFFD
	return text
}
