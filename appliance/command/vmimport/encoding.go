package vmimport

import (
	"fmt"
	"io"
	"strings"

	"golang.org/x/text/encoding/htmlindex"
)

// decodeDeclared converts a text from the encoding that it declares to UTF-8.
func decodeDeclared(label string, text io.Reader) (io.Reader, error) {
	if strings.HasPrefix(strings.ToLower(label), "utf-") { // a text whose declaration was readable is UTF-8 by now
		return text, nil
	}
	encoding, err := htmlindex.Get(label)
	if err != nil {
		return nil, fmt.Errorf("unknown encoding %.40q", label)
	}
	return encoding.NewDecoder().Reader(text), nil
}
