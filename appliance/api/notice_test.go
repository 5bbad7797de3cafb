package api

import (
	"bufio"
	"errors"
	"io"
	"reflect"
	"strings"
	"testing"
	"time"
)

// readNotices reads all notices of a text, and what is wrong with each.
func readNotices(t *testing.T, text string) (all []*Notice, wrong []string) {
	t.Helper()
	r := bufio.NewReaderSize(strings.NewReader(text), 64)
	for {
		n, err := ReadNotice(r)
		switch {
		case errors.Is(err, io.EOF):
			return all, wrong
		case Invalid.In(err):
			wrong = append(wrong, err.Error())
		case err != nil:
			t.Fatal(err)
		default:
			all = append(all, n)
		}
	}
}

func TestReadNotice(t *testing.T) {
	for name, test := range map[string]struct {
		text  string
		want  []*Notice
		wrong string
	}{
		"an alarm": {
			text: "RAISE=backup-failed\nTEXT=status = 3\nSEVERITY=minor\nEXPIRES=25h\n\n",
			want: []*Notice{
				{Verb: Raise, Name: "backup-failed", Text: "status = 3", Severity: Minor, Expires: 25 * time.Hour},
			},
		},
		"several, the last one without an end": {
			text: "\n\r\nCLEAR=a\r\n\r\n\n\nLOG=moved to site B\n\nLIST=",
			want: []*Notice{{Verb: Clear, Name: "a"}, {Verb: Log, Text: "moved to site B"}, {Verb: ListAlarms}},
		},
		"control characters": {
			text: "LOG=a\x1b[31m\x00b\xff\n",
			want: []*Notice{{Verb: Log, Text: "a [31m b?"}},
		},
		"a long text": {
			text: "LOG=" + strings.Repeat("ä", 400) + "\n",
			want: []*Notice{{Verb: Log, Text: strings.Repeat("ä", 248) + "…"}},
		},
		"nothing": {text: "\n\n"},
		"no pair": {
			text: "RAISE a\n\nCLEAR=a\n\n", want: []*Notice{{Verb: Clear, Name: "a"}},
			wrong: `"RAISE a" is not KEY=VALUE`,
		},
		"no verb":             {text: "TEXT=a\n\n", wrong: "it has none of RAISE, CLEAR, LOG and LIST"},
		"two verbs":           {text: "RAISE=a\nCLEAR=a\n", wrong: "it has RAISE and CLEAR"},
		"a key twice":         {text: "RAISE=a\nTEXT=a\nTEXT=b\n", wrong: "TEXT appears twice"},
		"an unknown key":      {text: "RAISE=a\nSEVERTY=minor\n", wrong: "the key SEVERTY is unknown"},
		"no text":             {text: "RAISE=a\n\n", wrong: "it has no text"},
		"an unknown severity": {text: "RAISE=a\nTEXT=b\nSEVERITY=fatal\n", wrong: `severity "fatal"`},
		"a number as time":    {text: "RAISE=a\nTEXT=b\nEXPIRES=60\n", wrong: "with its unit"},
		"markup in a name":    {text: "RAISE=<b>a</b>\nTEXT=b\n", wrong: `alarm name "<b>a</b>"`},
		"a path as program":   {text: "CLEAR=a\nPROGRAM=a/b\n", wrong: `program name "a/b"`},
		"a long one": {
			text: "LOG=" + strings.Repeat("x", maxNotice) + "\nSEVERITY=minor\n\nCLEAR=a\n",
			want: []*Notice{{Verb: Clear, Name: "a"}}, wrong: "more than 8192 bytes",
		},
	} {
		got, wrong := readNotices(t, test.text)
		if !reflect.DeepEqual(got, test.want) {
			t.Errorf("%s: read %+v, want %+v", name, got, test.want)
		}
		if all := strings.Join(wrong, "\n"); test.wrong == "" != (all == "") || !strings.Contains(all, test.wrong) ||
			len(wrong) > 1 {
			t.Errorf("%s: errors are %q, want one: %q", name, wrong, test.wrong)
		}
	}
}

// FuzzReadNotice: whatever a program writes, each notice that is taken can be kept, sent and read again.
func FuzzReadNotice(f *testing.F) {
	f.Add("RAISE=a\nTEXT=b\nTITLE=c\nREMEDY=d\nPROGRAM=e\nEXPIRES=1h\nSINCE=2026-12-20T03:00:00Z\n\nLIST=\n")
	f.Add("LOG=\xff\x00\n\r\n=\n==\n\nCLEAR=a/b\n")
	f.Add(strings.Repeat("X", 9000) + "\n\nLOG=a")
	f.Fuzz(func(t *testing.T, text string) {
		all, _ := readNotices(t, text)
		for _, n := range all {
			again, wrong := readNotices(t, string(n.Encode()))
			if len(again) != 1 || !reflect.DeepEqual(again[0], n) {
				t.Errorf("%+v became %+v, %q", n, again, wrong)
			}
		}
	})
}
