// Package yamlerror finds the line that causes a YAML syntax error.
package yamlerror

import (
	"bytes"
	"errors"
	"io"
	"regexp"
	"sort"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Syntax describes a syntax error.
type Syntax struct {
	Line    int    // counts from 1
	Problem string // the parser's message, without its line number
	Hint    string // likely causes
}

// QuoteHint is the hint for a text that YAML takes for a tag, an anchor, an alias or a comment.
const QuoteHint = "if it is a text, quote it"

var prefix = regexp.MustCompile(`^yaml: (?:line (\d+): )?`)

// Locate describes the error that the YAML parser returned for text, which must be UTF-8.
func Locate(text []byte, err error) Syntax {
	s := Syntax{Line: 1, Problem: err.Error(), Hint: "look for an open bracket or quote, a tab, or wrong indentation"}
	if m := prefix.FindStringSubmatch(s.Problem); m != nil {
		s.Problem = s.Problem[len(m[0]):]
		if n, err := strconv.Atoi(m[1]); err == nil {
			s.Line = n
		}
	}
	if strings.HasPrefix(s.Problem, "unknown anchor") { // the message has no line, and may repeat a password
		return Syntax{firstFailingLine(text, err), "a value that begins with * is a YAML alias", QuoteHint}
	}
	switch s.Problem {
	case "did not find expected alphabetic or numeric character", "did not find expected whitespace or line break",
		"did not find expected tag URI", "did not find URI escaped octet", "did not find the expected '>'",
		"did not find expected comment or line break":
		s.Hint = "if a value begins with one of ! & * | >, quote it"
	case "found undefined tag handle":
		s.Line = firstFailingLine(text, err)
		s.Hint = "if a value begins with !, quote it"
	case "did not find expected key", "did not find expected '-' indicator":
		s.Line = max(s.Line, firstFailingLine(text, err))
		s.Hint = "check the indentation and quotes of this line and the one before it"
	case "found a tab character that violates indentation",
		"found a tab character where an indentation space is expected":
		s.Line = max(s.Line, firstFailingLine(text, err))
		s.Hint = "indent with spaces"
	case "mapping values are not allowed in this context":
		s.Hint = "check this line and the one before it for wrong indentation, a no-break space, a Markdown fence, " +
			`or ": " in a value without quotes`
	case "did not find expected ',' or ']'", "did not find expected ',' or '}'", "did not find expected node content",
		"did not find expected <document start>":
		s.Line++ // the library counts the lines of its parser's errors from 0, and those of its scanner's from 1
	}
	return s
}

// Ignored describes text after the first YAML document, which decoding does not read. It returns nil if there is none.
func Ignored(text []byte) *Syntax {
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	if decoder.Decode(new(yaml.Node)) != nil {
		return nil
	}
	s := &Syntax{
		Problem: "this line and the rest of the file are ignored",
		Hint:    "check for a --- line above it, or an indented first key",
	}
	for {
		var more yaml.Node
		switch err := decoder.Decode(&more); {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			s.Line = Locate(text, err).Line
			return s
		case len(more.Content) > 0 && more.Content[0].Tag != "!!null":
			s.Line = more.Content[0].Line
			return s
		}
	}
}

// firstFailingLine returns the smallest number of leading lines that cause err. The library reports only the line on
// which the enclosing block starts.
func firstFailingLine(text []byte, err error) int {
	lines := strings.SplitAfter(string(text), "\n")
	return sort.Search(len(lines), func(n int) bool {
		got := yaml.Unmarshal([]byte(strings.Join(lines[:n], "")), new(yaml.Node))
		return got != nil && got.Error() == err.Error()
	})
}
