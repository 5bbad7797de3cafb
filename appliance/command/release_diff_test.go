package command_test

import (
	"archive/zip"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"roost/appliance/cli"
	"roost/images"
	"roost/images/delta"
	"roost/images/delta/deltatest"
	"roost/images/depot/depottest"
	"roost/images/imagestest"
	"roost/images/release/releasetest"
	"roost/images/sbom/sbomtest"
)

// reviewed changes to a directory with a key set, the file tracker.json, and a depot with these versions of edge: 1;
// 2, which fixes the kernel and OpenSSL; and 0, which has neither a signature nor attachments.
func reviewed(t *testing.T) (tracker []byte) {
	tracker, err := os.ReadFile("../../images/vulnerability/testdata/tracker.json")
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(t.TempDir())
	t.Setenv("ROOST_KEYS", ".")
	key := releasetest.Key(t)
	putFile(t, "tracker.json", tracker)
	putFile(t, "release.pub", releasetest.PEM(t, &key.PublicKey))
	for i, v := range [][2]string{{}, {"6.12.117", "3.5.6-1"}, {"6.12.121", "3.5.7-1~deb13u2"}} {
		kernel := v[0]
		ssl := v[1]
		p := depottest.Publication(t, imagestest.Release("edge", images.Version(fmt.Sprint(i))), nil)
		p.Attachments = nil
		if i > 0 {
			p.Signer = key
			p.Document.Kernel = kernel
			p.Attachments = map[string][]byte{
				images.MediaTypeContents: []byte(`{"schema":1}`),
				images.MediaTypeSBOM: sbomtest.Document(t, "deb/debian base-files 13.8", "deb/debian bash 5.2-3",
					"deb/debian openssl "+ssl, "deb/debian libssl3 "+ssl+" openssl "+ssl,
					"golang stdlib 1.26."+fmt.Sprint(i),
					"deb/debian linux-image "+kernel+"-1 linux-signed-amd64 "+kernel+"+1",
					"file /usr/bin/openssl "+ssl+" openssl", "file /etc/\x1b[2Jmotd "+kernel),
			}
		}
		if _, err := depottest.Open(t, "./depot").Publish(t.Context(), p); err != nil {
			t.Fatal(err)
		}
	}
	return tracker
}

func putFile(t *testing.T, name string, data []byte) {
	t.Helper()
	if err := os.WriteFile(name, data, 0o600); err != nil {
		t.Fatal(err)
	}
}

// wantRelease runs roost release, and checks its exit status and parts of its output. Runs of spaces count as one.
func wantRelease(t *testing.T, line string, status int, parts ...string) string {
	t.Helper()
	out, err := runRelease(t, strings.Fields(line)...)
	var stderr strings.Builder
	if got := cli.Report(t.Context(), err, &stderr); got != status {
		t.Errorf("%s: exit status %d, want %d: %v", line, got, status, err)
	}
	out += stderr.String()
	for _, part := range parts {
		if !strings.Contains(strings.Join(strings.Fields(out), " "), part) {
			t.Errorf("%s: want %q in\n%s", line, part, out)
		}
	}
	return out
}

func TestReleaseDiff(t *testing.T) {
	reviewed(t)
	wantRelease(t, "copy depot archive:edge.roost", 0)
	registry := "docker://" + depottest.Locked(t) + "/os/edge"
	wantRelease(t, "copy depot "+registry, 0)
	for _, to := range []string{"depot", "./depot:edge:2", "archive:edge.roost", registry + ":2"} {
		wantRelease(t, "diff ./depot:edge:1 "+to, 0, "signature: verified", "changed kernel 6.12.117 → 6.12.121",
			"Packages: 3 upgraded", "upgraded openssl (2 packages) 3.5.6-1 → 3.5.7-1~deb13u2",
			"changed stdlib 1.26.1 → 1.26.2", `Files: 2 changed changed /etc/\x1b[2Jmotd not listed: 1 that`,
			"vulnerabilities: name the security data")
	}
	wantRelease(t, "diff ./depot:edge:1 depot -o wide", 0, "upgraded libssl3", "changed /usr/bin/openssl openssl")
	wantRelease(t, "diff depot archive:edge.roost", 0, "the same release")
	wantRelease(t, "diff ./depot:edge:1 depot --data tracker.json", 0, "Fixed by edge 2: 3",
		"linux 6.12.117-1 6.12.121-1 not yet assigned CVE-2099-10000 and 1 more", "3 fixed, 0 introduced, 3 remaining")
	wantRelease(t, "diff depot ./depot:edge:1 --data tracker.json", 0, "Introduced by edge 1: 3")
	wantRelease(t, "diff ./depot:edge:0 depot --data tracker.json", 0, "files: edge 0 has no readable SBOM",
		"vulnerabilities: cannot assess edge 0: it has no SBOM")
	wantRelease(t, "diff ./depot:edge:9 depot", 1, "roost release list")
	wantRelease(t, "diff ./depot:egde:1 depot", 1, "cannot read release egde 1", "depot lists the releases")

	var got struct {
		To              struct{ Version string }
		Packages        []struct{ Name, Change, From, To string }
		Vulnerabilities struct{ Fixed []struct{ ID string } }
	}
	out := wantRelease(t, "diff ./depot:edge:1 depot --data tracker.json -o json", 0)
	if err := json.Unmarshal([]byte(out), &got); err != nil || got.To.Version != "2" || len(got.Packages) != 3 ||
		got.Packages[0].Change != "upgraded" || len(got.Vulnerabilities.Fixed) != 3 {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestReleaseDeltaArchive(t *testing.T) {
	reviewed(t)
	key := releasetest.Key(t)
	for _, version := range []images.Version{"1", "2"} {
		r := deltatest.New(t, version, 1)
		r.Parts[delta.KindSBOM] = sbomtest.Document(t, "deb/debian base-files 13."+string(version))
		r.Publish(t, depottest.Open(t, "./both"), key)
	}
	wantRelease(t, "delta both --from 1 archive:delta.roost", 0, "Making a delta from edge 1 to 2")
	wantRelease(t, "delta both --from 1 archive:missing/delta.roost", 1, "cannot write to directory missing")
	wantRelease(t, "diff ./both:edge:1 archive:delta.roost", 0, "upgraded base-files 13.1 → 13.2")
	wantRelease(t, "diff ./depot:edge:1 archive:delta.roost", 0, "contains only a delta; name the delta's base")
	for _, line := range []string{
		"vulnerabilities delta.roost --data tracker.json", "copy delta.roost out/x", "copy delta.roost archive:x",
	} {
		out := wantRelease(t, line, 1, "only a delta from edge 1", "use the depot that it was made from")
		if strings.Contains(out, "damaged") || strings.Contains(out, "use roost release copy") {
			t.Errorf("%s: %s", line, out)
		}
	}
}

func TestReleaseDiffSignatures(t *testing.T) {
	reviewed(t)
	wantRelease(t, "diff ./depot:edge:0 depot", 0, "warning: your release key did not sign edge 0",
		"signature: unsigned")
	wantRelease(t, "diff ./depot:edge:0 depot --key release.pub", 1, "not signed")
	wantRelease(t, "diff ./depot:edge:1 depot --key release.pub", 0, "signature: verified")
	putFile(t, "release.pub", releasetest.PEM(t, &releasetest.Key(t).PublicKey))
	wantRelease(t, "diff ./depot:edge:1 depot", 0, "warning: your release key did not sign", "signature: untrusted")
	wantRelease(t, "diff ./depot:edge:1 depot --key release.pub", 1, "not trusted")
	wantRelease(t, "diff ./depot:edge:1 depot --key missing.pub", 1, "cannot read release key")
	t.Setenv("ROOST_KEYS", "missing")
	wantRelease(t, "diff ./depot:edge:1 depot", 0, "signature: unchecked")

	blobs, _ := filepath.Glob("depot/blobs/sha256/*")
	for _, name := range blobs {
		if data, _ := os.ReadFile(name); bytes.Contains(data, []byte("libssl3")) && os.Remove(name) == nil {
			putFile(t, name, bytes.ReplaceAll(data, []byte("libssl3"), []byte("libssl4")))
		}
	}
	wantRelease(t, "diff ./depot:edge:1 depot", 1, "the depot is damaged")
}

func TestReleaseVulnerabilities(t *testing.T) {
	tracker := reviewed(t)
	const old, fixed = "vulnerabilities ./depot:edge:1 --data ", "vulnerabilities depot --go-data none --data "
	wantRelease(t, old+"tracker.json", 0, "4 source packages of Debian trixie", "Fix available: 3",
		"openssl 3.5.6-1 3.5.7-1~deb13u2 high CVE-2099-0005", "No fix yet: 2", "Undetermined: 1", "unimportant: 1",
		"Not assessed Go modules stdlib", "roost lock RECIPE --update")
	wantRelease(t, old+"tracker.json -o wide", 0, "CVE-2099-9999", "postponed: Minor issue", "TEMP-0000000-ABCDEF")
	wantRelease(t, old+"tracker.json --fail-on fixable -o json", 4, `"status": "fix-available"`, "issues: 3")
	wantRelease(t, fixed+"tracker.json --fail-on fixable", 0)
	wantRelease(t, fixed+"tracker.json --fail-on any", 4, "issues: 3")
	wantRelease(t, fixed+"tracker.json --suite forky", 1, "no entries", "suite forky")
	wantRelease(t, "vulnerabilities ./depot:edge:0 --data tracker.json", 1, "it has no SBOM")
	wantRelease(t, fixed+"missing.json", 1, "no such file", "curl")
	putFile(t, "cut.json", tracker[:len(tracker)/2])
	wantRelease(t, fixed+"cut.json", 1, "cut.json: it is empty or truncated; download it")

	putFile(t, "earlier.json", bytes.ReplaceAll(tracker, []byte("6.12.121-1"), []byte("6.12.118-1")))
	wantRelease(t, fixed+"earlier.json", 0, "3 source packages", "The kernel is not assessed")
	wantRelease(t, fixed+"earlier.json --fail-on fixable", 1, "predates its kernel")

	month := time.Now().Add(-30*24*time.Hour - time.Minute)
	var packed bytes.Buffer
	z := gzip.NewWriter(&packed)
	z.ModTime = month
	if _, err := z.Write(tracker); err != nil || z.Close() != nil || os.Chtimes("tracker.json", month, month) != nil {
		t.Fatal("cannot write old data")
	}
	putFile(t, "copied.gz", packed.Bytes())
	for _, file := range []string{"tracker.json", "copied.gz"} {
		wantRelease(t, fixed+file, 0, "warning: the security data is 30d old", "(30d old)")
		wantRelease(t, fixed+file+" --fail-on fixable", 1, "too old")
		wantRelease(t, fixed+file+" --fail-on fixable --max-age 31d", 0)
	}
	if err := os.Chtimes("tracker.json", month, time.Now().AddDate(0, 0, 400)); err != nil {
		t.Fatal(err)
	}
	wantRelease(t, fixed+"tracker.json", 0, "warning: the date of the security data", "(in the future)")
}

func TestReleaseVulnerabilitiesOfModules(t *testing.T) {
	reviewed(t)
	for name, fixed := range map[string]string{"clear.zip": "1.26.2", "open.zip": "1.26.3"} {
		var content bytes.Buffer
		archive := zip.NewWriter(&content)
		entry, err := archive.Create("ID/GO-2099-0001.json")
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(entry, `{"id": "GO-2099-0001", "affected": [{"package": {"name": "stdlib"},
			"ranges": [{"type": "SEMVER", "events": [{"introduced": "0"}, {"fixed": %q}]}]}]}`, fixed)
		if err := archive.Close(); err != nil {
			t.Fatal(err)
		}
		putFile(t, name, content.Bytes())
	}
	const line = "vulnerabilities depot --data tracker.json --fail-on fixable"
	wantRelease(t, line, 1, "its Go modules need", "--go-data vulndb.zip")
	wantRelease(t, line+" --go-data clear.zip", 0, "1 Go modules")
	wantRelease(t, line+" --go-data open.zip", 4, "stdlib 1.26.2 1.26.3 not yet assigned GO-2099-0001")
	wantRelease(t, line+" --go-data tracker.json", 1, "not a complete ZIP file")
	month := time.Now().AddDate(0, -1, 0)
	if err := os.Chtimes("clear.zip", month, month); err != nil {
		t.Fatal(err)
	}
	wantRelease(t, line+" --go-data clear.zip", 1, "too old")
}

func TestReleaseVulnerabilitiesDownload(t *testing.T) {
	tracker := reviewed(t)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/json":
			http.ServeContent(w, r, "", time.Now().Add(-73*time.Hour), bytes.NewReader(tracker))
		case "/cut":
			w.Header().Set("Content-Length", fmt.Sprint(len(tracker)))
			_, _ = w.Write(tracker[:100])
		case "/portal":
			_, _ = io.WriteString(w, "<html>Log in</html>")
		default:
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	defer server.Close()
	line := "vulnerabilities depot --data " + strings.Replace(server.URL, "//", "//ann:secret@", 1)
	for path, c := range map[string]struct {
		status int
		want   string
	}{
		"/json": {0, "(3d old)"}, "/cut": {1, "truncated"}, "/portal": {1, "not the JSON export"}, "/": {1, "503"},
	} {
		if out := wantRelease(t, line+path, c.status, c.want); strings.Contains(out, "secret") {
			t.Errorf("the output has the password:\n%s", out)
		}
	}
}
