package dump

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"strings"
	"testing"

	"roost/appliance/backup/dump/dumptest"
)

func ExampleDiff() {
	then, _ := Read(bytes.NewReader(dumptest.New("db", "web")))
	now, _ := Read(bytes.NewReader(dumptest.New("web", "cache")))
	fmt.Println(Diff(then.Contents, now.Contents))
	// Output: [{vm id-cache cache created} {vm id-db db deleted}]
}

func TestReadRefusesIncompleteDumps(t *testing.T) {
	good := dumptest.New("db")
	for size := range len(good) {
		if _, err := Read(bytes.NewReader(good[:size])); err == nil {
			t.Fatalf("%d of %d bytes are accepted", size, len(good))
		}
	}
	for want, dump := range map[string][]byte{
		"does not begin with its series": dumptest.Pack("contents.json", "{}"),
		"mariadb.sql is missing":         dumptest.Pack("series", "1", "contents.json", "", "ovn-nb.db", ""),
		"resource 2 is malformed":        dumptest.Pack("series", "1", "contents.json", dumptest.VMs("a")+"{}"),
		"larger than 32 MiB":             dumptest.Pack("series", "1", "before.json", strings.Repeat("\n", 33<<20)),
	} {
		if _, err := Read(bytes.NewReader(dump)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
}

func TestReadStopsAtTheLimit(t *testing.T) {
	endless, w := io.Pipe()
	defer endless.Close()
	go func() {
		w.Write(dumptest.New())
		stored, _ := gzip.NewWriterLevel(w, gzip.NoCompression)
		for block, err := make([]byte, 1<<20), error(nil); err == nil; {
			_, err = stored.Write(block)
		}
	}()
	if _, err := Read(endless); err == nil || !strings.Contains(err.Error(), "larger than 256 MiB") {
		t.Error(err)
	}
}

// FuzzRead compresses its input, because few mutations of compressed data would reach the entries.
func FuzzRead(f *testing.F) {
	unpacked, _ := gzip.NewReader(bytes.NewReader(dumptest.New("db", `\u001b[2J`)))
	seed, _ := io.ReadAll(unpacked)
	f.Add(seed)
	f.Fuzz(func(t *testing.T, data []byte) {
		var packed bytes.Buffer
		w, _ := gzip.NewWriterLevel(&packed, gzip.NoCompression)
		w.Write(data)
		w.Close()
		a, err := Read(&packed)
		if err == nil && (a.Series == "" || Diff(a.Contents, a.Contents) != nil ||
			strings.ContainsAny(fmt.Sprint(a), "\x1b\n")) {
			t.Errorf("%q", fmt.Sprint(a))
		}
	})
}
