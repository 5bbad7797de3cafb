package backup

import (
	"crypto/md5"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"roost/appliance/backup/smb/smbtest"
	"roost/appliance/spec"
)

// probe tests both targets below a location.
func probe(t *testing.T, location spec.BackupTarget) (*Findings, error) {
	t.Helper()
	section, err := (*spec.BackupTarget)(nil).SectionAt(&location)
	if err != nil {
		t.Fatal(err)
	}
	return New(Config{Dir: t.TempDir(), Allow: anyAddress}).Probe(t.Context(), section)
}

func wantRefusal(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hidden-word") {
		t.Errorf("got %v, want %q", err, want)
	}
}

func TestProbeOfShare(t *testing.T) {
	right, root := smbtest.Serve(t)
	right.Path = "sites/harbour"
	with := func(change func(*spec.SMBShare)) error {
		share := right
		change(&share)
		_, err := probe(t, spec.BackupTarget{SMB: &share})
		return err
	}
	readOnly := func(s *spec.SMBShare) { s.Share = "archive" }
	wantRefusal(t, with(func(s *spec.SMBShare) { s.Password = "hidden-word" }), "cannot log in as roost")
	wantRefusal(t, with(readOnly), "the permission to create a directory is missing")

	if found, err := probe(t, spec.BackupTarget{SMB: &right}); err != nil || found.Occupant != "" {
		t.Fatalf("%+v, %v", found, err)
	}
	if left, _ := filepath.Glob(root + "/sites/harbour/*/*"); len(left) > 0 {
		t.Errorf("the probe has left %v", left)
	}
	wantRefusal(t, with(readOnly), "the permission to write a file is missing")

	for _, name := range []string{".DS_Store", probeName, "taxes.ods"} {
		if err := os.WriteFile(root+"/sites/harbour/data/"+name, []byte("kept"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if found, err := probe(t, spec.BackupTarget{SMB: &right}); err != nil || found.Occupant != "taxes.ods" {
		t.Errorf("%+v, %v", found, err)
	}
}

func TestProbeNeedsMountedDirectory(t *testing.T) {
	dir := t.TempDir()
	_, err := probe(t, spec.BackupTarget{Directory: dir})
	wantRefusal(t, err, "controller's own disk")
	_, err = probe(t, spec.BackupTarget{Directory: dir + "/missing"})
	wantRefusal(t, err, "must mount a file system there")
	if entries, _ := os.ReadDir(dir); len(entries) > 0 {
		t.Errorf("the probe has created %v", entries)
	}
}

// restricted is a folder without one permission.
type restricted struct {
	directory
	denied string
}

func (r restricted) check(step string) error {
	if step == r.denied {
		return fs.ErrPermission
	}
	return nil
}

func (r restricted) files() ([]string, error) { return nil, r.check("list") }
func (r restricted) remove(string) error      { return r.check("delete") }
func (r restricted) rename(_, _ string) error { return r.check("rename") }

func (r restricted) open(name string, flag int) (folderFile, error) {
	if err := r.check(map[bool]string{true: "read", false: "write"}[flag == os.O_RDONLY]); err != nil {
		return nil, err
	}
	return r.directory.open(name, flag)
}

func TestProbeNamesPermissionOfFolder(t *testing.T) {
	for _, step := range []string{"list", "write", "read", "rename", "delete"} {
		_, err := tryFolder(restricted{directory(t.TempDir()), step})
		wantRefusal(t, err, "the permission to "+step)
	}
}

// policedBucket is a bucket with a policy.
type policedBucket struct {
	denied    []string // ACTION, or ACTION PREFIX
	lifecycle string   // its rules; empty: none
	lockable  bool

	mu        sync.Mutex
	retention []byte // the last request for a lock
	objects   map[string][]byte
}

func (b *policedBucket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	b.mu.Lock()
	defer b.mu.Unlock()
	key := strings.TrimPrefix(r.URL.Path, "/backups/")
	action := map[string]string{"GET": "GetObject", "PUT": "PutObject", "DELETE": "DeleteObject"}[r.Method]
	if r.URL.Query().Has("lifecycle") {
		action = "GetLifecycleConfiguration"
	} else if r.URL.Query().Has("list-type") {
		action = "ListBucket"
	} else if r.URL.Query().Has("retention") {
		action += "Retention"
	} else if r.URL.RawQuery != "" {
		action = "Get " + r.URL.RawQuery
	}
	w.Header().Set("Last-Modified", "Mon, 02 Mar 2026 02:00:00 GMT")
	switch {
	case slices.ContainsFunc(b.denied, func(d string) bool { return strings.HasPrefix(action+" "+key, d) }):
		http.Error(w, "<Error><Code>AccessDenied</Code></Error>", http.StatusForbidden)
	case action == "PutObjectRetention":
		b.retention, _ = io.ReadAll(r.Body)
	case b.lockable && (action == "GetObjectRetention" || strings.HasPrefix(action, "Get ")):
		io.WriteString(w, "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>")
	case action == "PutObject":
		b.objects[key], _ = io.ReadAll(r.Body)
		w.Header().Set("ETag", fmt.Sprintf(`"%x"`, md5.Sum(b.objects[key])))
	case action == "GetObject":
		w.Write(b.objects[key])
	case action == "DeleteObject":
		delete(b.objects, key)
		w.WriteHeader(http.StatusNoContent)
	case action == "ListBucket":
		io.WriteString(w, "<ListBucketResult>")
		for _, name := range slices.Sorted(maps.Keys(b.objects)) {
			if strings.HasPrefix(name, r.URL.Query().Get("prefix")) {
				fmt.Fprintf(w, "<Contents><Key>%s</Key></Contents>", name)
			}
		}
		io.WriteString(w, "</ListBucketResult>")
	case b.lifecycle == "":
		http.Error(w, "<Error><Code>NoSuchLifecycleConfiguration</Code></Error>", http.StatusNotFound)
	default:
		io.WriteString(w, "<LifecycleConfiguration>"+b.lifecycle+"</LifecycleConfiguration>")
	}
}

func probeService(t *testing.T, service http.Handler) (*Findings, error) {
	t.Helper()
	s := httptest.NewServer(service)
	defer s.Close()
	return probe(t, spec.BackupTarget{S3: &spec.S3Bucket{
		Endpoint: s.URL, Bucket: "backups", Prefix: "harbour", AccessKey: "key", Password: "hidden-word",
	}})
}

func TestProbeNamesPermissionOfBucket(t *testing.T) {
	b := &policedBucket{objects: map[string][]byte{"harbour/data/": nil}} // as "Create folder" leaves it
	for want, denied := range map[string][]string{
		"permission s3:ListBucket;":                  {"ListBucket"},
		"permission s3:PutObject;":                   {"PutObject"},
		"permission s3:GetObject;":                   {"GetObject"},
		"permission s3:DeleteObject;":                {"DeleteObject"},
		"s3:ListBucket, s3:GetObject, s3:DeleteObje": {"ListBucket", "GetObject", "DeleteObject"},
		"cannot use s3://backups/harbour/site at":    {"PutObject harbour/site/"},
	} {
		b.denied = denied
		_, err := probeService(t, b)
		wantRefusal(t, err, want)
	}
	b.denied = []string{"GetObject harbour/site/"}
	b.objects["harbour/data/"+probeName] = nil
	if found, err := probeService(t, b); err != nil || found.Occupant != "" || len(b.objects) != 1 {
		t.Errorf("%+v, %v; the bucket has %v", found, err, b.objects)
	}
	b.denied = []string{"DeleteObject harbour/site/"}
	b.objects["harbour/data/x"] = nil
	if found, err := probeService(t, b); err != nil || found.Occupant != "x" {
		t.Errorf("%+v, %v", found, err)
	}
	_, err := probeService(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		io.WriteString(w, "<html><title>Sign in</title></html>")
	}))
	wantRefusal(t, err, "not that of an S3 service")
}

func TestProbeOfObjectLock(t *testing.T) {
	for want, b := range map[string]*policedBucket{
		"does not have Object Lock":        {},
		"permission s3:PutObjectRetention": {lockable: true, denied: []string{"PutObjectRetention"}},
		"permission s3:ListBucketVersions": {lockable: true, denied: []string{"Get max-keys"}},
		"permission s3:GetObjectVersion":   {lockable: true, denied: []string{"Get versionId"}},
		"":                                 {lockable: true, denied: []string{"Get object-lock"}},
	} {
		b.objects = map[string][]byte{}
		found, err := probeService(t, b)
		if err != nil || !strings.Contains(found.Unlockable, want) || want == "" && found.Unlockable != "" {
			t.Errorf("got %+v, %v; want %q", found, err, want)
		}
		if want == "" && !strings.Contains(string(b.retention), "2026-03-02T02:01:00Z") {
			t.Errorf("the probe's lock does not follow the clock of the service: %s", b.retention)
		}
	}
}

func rule(parts ...string) string {
	return "<Rule><ID>r</ID><Status>Enabled</Status>" + strings.Join(parts, "") + "</Rule>"
}

func lifecycles() map[string]string {
	const expires = "<Expiration><Days>30</Days></Expiration>"
	const refused, missing = `lifecycle rule "r"`, "Add a lifecycle"
	filter := func(prefix string) string { return "<Filter><Prefix>" + prefix + "</Prefix></Filter>" }
	moves := func(class string) string {
		return "<Transition><StorageClass>" + class + "</StorageClass></Transition>"
	}
	own := rule(filter("harbour/site/"), expires)
	noncurrent := "<NoncurrentVersionExpiration><NoncurrentDays>30</NoncurrentDays></NoncurrentVersionExpiration>" +
		"<Expiration><ExpiredObjectDeleteMarker>true</ExpiredObjectDeleteMarker></Expiration>"
	return map[string]string{
		"": missing, own: "", own + rule(noncurrent): "", own + rule(moves("STANDARD_IA")): "",
		rule(filter("lyon/"), expires):                            missing,
		rule("<Filter><Tag><Key>k</Key></Tag></Filter>", expires): missing,
		strings.Replace(rule(expires), "Enabled", "Disabled", 1):  missing,
		rule(expires):                              refused,
		rule(filter("harbour"), expires):           refused,
		rule(filter("harbour/data/p"), expires):    refused,
		rule("<Prefix>harbour/</Prefix>", expires): refused,
		own + rule(moves("GLACIER")):               refused,
		"<Rule":                                    "cannot read the bucket's lifecycle rules",
	}
}

func TestProbeChecksLifecycle(t *testing.T) {
	for rules, want := range lifecycles() {
		found, err := probeService(t, &policedBucket{lifecycle: rules, objects: map[string][]byte{}})
		got := fmt.Sprint(err)
		if err == nil {
			got = strings.Join(found.Notes, "\n")
		}
		if !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", rules, got, want)
		}
	}
}

func FuzzLifecycle(f *testing.F) {
	for rules := range lifecycles() {
		f.Add("<LifecycleConfiguration>" + rules + "</LifecycleConfiguration>")
	}
	f.Fuzz(func(t *testing.T, text string) {
		rules, _ := parseLifecycle([]byte(text))
		for _, r := range rules {
			if r.covers("harbour/data/") && !r.covers("harbour/") {
				t.Errorf("%+v covers a prefix, but not its parent", r)
			}
		}
	})
}
