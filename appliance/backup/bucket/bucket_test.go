package bucket

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"reflect"
	"testing"

	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"roost/appliance/backup/repository"
)

const listing = `<ListVersionsResult><Name>b</Name><IsTruncated>true</IsTruncated>
<Version><Key>a%20b%2B</Key><RgwxTag>t</RgwxTag><IsLatest>true</IsLatest><ETag>"e"</ETag><Size>3</Size></Version>
<DeleteMarker><Key>c</Key><VersionId>2</VersionId><IsLatest>true</IsLatest></DeleteMarker>
<Version><Key>c</Key><VersionId>1</VersionId><IsLatest>false</IsLatest></Version></ListVersionsResult>`

func TestPageHasCurrentObjects(t *testing.T) {
	p, err := parsePage([]byte(listing))
	if err != nil || len(p.entries) != 1 || p.next.Encode() != "key-marker=c&version-id-marker=1" {
		t.Fatalf("got %+v: %v", p, err)
	}
	if e := p.entries[0]; e.Path != "a b+" || e.Version != "e" || e.Size != 3 || e.Revision == "" {
		t.Errorf("got %+v", e)
	}
}

func FuzzParsePage(f *testing.F) {
	f.Add([]byte(listing))
	f.Fuzz(func(t *testing.T, body []byte) {
		if p, err := parsePage(body); err == nil {
			for _, e := range p.entries {
				if e.Path == "" {
					t.Error("an object has no key")
				}
			}
		}
	})
}

func TestPartSize(t *testing.T) {
	const mib = 1 << 20
	for _, c := range [][3]int64{ // size, parts, and their size
		{20e6, 0, 0}, {20e6, 4, 5 * mib}, {20e6, 3, 8 * mib}, {1000 * mib, 10, 100 * mib}, {1, 1, 8 * mib},
		{6 << 30, 0, 3 << 30}, {mib, 9, 5 * mib},
	} {
		if got := partSize(&repository.Entry{Size: c[0], Version: fmt.Sprint("e-", c[1])}); got != c[2] {
			t.Errorf("%v: got %d", c, got)
		}
	}
}

func TestHeaderOfRestore(t *testing.T) {
	var saved attributes
	for _, a := range [][2]string{
		{"owner", "alice"}, {"x-amz-grant-read", "id=alice"}, {"x-amz-grant-read", "id=deleted"},
		{"x-amz-grant-read", "uri=all"}, {"x-amz-meta-a", "id=1"}, {"x-amz-copy-source", "/other/secret"},
	} {
		saved.add(a[0], a[1])
	}
	want := http.Header{"X-Amz-Grant-Read": {"id=alice,uri=all"}, "X-Amz-Meta-A": {"id=1"}}
	if got := saved.header([]string{"alice"}); !reflect.DeepEqual(got, want) {
		t.Errorf("got %v", got)
	}
}

func TestPolicyFollowsName(t *testing.T) {
	const text = `["arn:aws:s3:::%s", "arn:aws:s3:::%[1]s/*", "arn:aws:s3:::logs2/*"]`
	s := &Settings{Name: "logs", Documents: map[string]string{policy: fmt.Sprintf(text, "logs")}}
	if got := s.policyFor("copy"); got != fmt.Sprintf(text, "copy") {
		t.Error(got)
	}
}

func TestRevokedOperatorGetsNoKey(t *testing.T) {
	keys := func(access ...string) record {
		var list []key
		for _, a := range access {
			list = append(list, key{Access: a})
		}
		text, _ := json.Marshal(list)
		return record{"keys": text}
	}
	site := keys("new")
	saved := keys("ROOST0123456789ABCDE", "0123456789ABCDEF0123", "application")
	if !site.addKeys(saved) || site.addKeys(saved) || !reflect.DeepEqual(site, keys("new", "application")) {
		t.Errorf("got %s", site)
	}
}

func TestOldVersionsAreFound(t *testing.T) {
	const current = `<ListVersionsResult><IsTruncated>%t</IsTruncated>
		<Version><Key>a</Key><IsLatest>true</IsLatest></Version></ListVersionsResult>`
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		query := r.URL.Query()
		switch {
		case r.URL.Path == "/:deleted":
			w.WriteHeader(http.StatusNotFound)
		case r.URL.Path == "/:plain":
			fmt.Fprint(w, "<VersioningConfiguration/>")
		case query.Has(versioning):
			fmt.Fprint(w, "<VersioningConfiguration><Status>Suspended</Status></VersioningConfiguration>")
		case query.Has("key-marker"):
			fmt.Fprint(w, listing)
		default:
			fmt.Fprintf(w, current, r.URL.Path == "/:changed")
		}
	}))
	defer server.Close()
	g := &Gateway{client: server.Client(), endpoint: server.URL, signer: v4.NewSigner()}
	for name, want := range map[string]bool{"deleted": false, "plain": false, "unchanged": false, "changed": true} {
		if got, err := g.HasOldVersions(t.Context(), name); got != want || err != nil {
			t.Errorf("%s: %t, %v", name, got, err)
		}
	}
}
