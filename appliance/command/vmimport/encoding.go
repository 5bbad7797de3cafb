package vmimport

import (
	"fmt"
	"io"
	"strings"

	"golang.org/x/text/encoding/htmlindex"

	"roost/images/charset"
)

// savedText is a file that may have a byte order mark, and may declare its encoding.
type savedText struct {
	content string // without the mark
	marked  bool
}

func newSavedText(file string) savedText {
	content := string(charset.Decode([]byte(file)))
	return savedText{content: content, marked: content != file}
}

// decodeDeclared converts the content, or a part of it, from the encoding that it declares to UTF-8. A byte order mark
// takes precedence, because an editor that saves a file in another encoding leaves the declaration as it was.
func (s savedText) decodeDeclared(label string, text io.Reader) (io.Reader, error) {
	if s.marked || strings.HasPrefix(strings.ToLower(label), "utf-") { // a readable declaration rules out UTF-16
		return text, nil
	}
	encoding, err := htmlindex.Get(label)
	if err != nil {
		return nil, fmt.Errorf("unknown encoding %.40q", label)
	}
	return encoding.NewDecoder().Reader(text), nil
}
