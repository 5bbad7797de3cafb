package controlplane

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// rbdOfFiles stands in for rbd: an image is a file with a line for each of its snapshots, which names its clone.
const rbdOfFiles = `#!/bin/sh
[ "$1 $2 $3 $4 $5 $6" = "--conf /ceph.conf --id cinder --keyring /keyring" ] || exit 9
shift 6; verb=$1; for last in "$@"; do :; done; image=${last#cinder/}; snapshot=${image#*@}; image=${image%@*}
cd "$IMAGES"
case "$verb $2" in
"ls cinder") ls ;;
"children --all") awk 'NF > 1 { print $2 }' "$image" ;;
"snap ls") echo SNAPID NAME; awk '{ print 1, $1 }' "$image" ;;
"snap unprotect") ! grep -q "^$snapshot ." "$image" ;;
"snap rm") sed -i "/^$snapshot\$/d" "$image" ;;
"rm --no-progress") [ ! -s "$image" ] && rm "$image" && sed -i "s/ $image\$//" ./* ;;
*) exit 9 ;;
esac
`

// TestOrphanedVolumes removes deleted volumes that no clone needs, and what they were clones of, and leaves all else
// alone.
func TestOrphanedVolumes(t *testing.T) {
	name := func(n string) string { return "volume-00000000-0000-4000-8000-00000000000" + n }
	before := map[string]string{
		name("1") + ".deleted": name("2") + ".clone_snap " + name("2") + ".deleted\n",
		name("2") + ".deleted": name("3") + ".clone_snap\n",
		name("4") + ".deleted": name("5") + ".clone_snap " + name("5") + "\n",
		name("5"):              "",
		name("6"):              name("7") + ".clone_snap\n",
		name("8") + ".deleted": name("7") + ".clone_snap\nkept\n",
		"mine.deleted":         name("7") + ".clone_snap\n",
	}
	want := maps.Clone(before)
	delete(want, name("1")+".deleted")
	delete(want, name("2")+".deleted")
	dir := t.TempDir()
	images := t.TempDir()
	for path, text := range before {
		if err := os.WriteFile(filepath.Join(images, path), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for program, text := range map[string]string{"rbd": rbdOfFiles, "sleep": "#!/bin/sh\n"} {
		if err := os.WriteFile(filepath.Join(dir, program), []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	run := exec.Command("/bin/sh", "-s", "/ceph.conf", "/keyring")
	run.Stdin = strings.NewReader(orphanScript)
	run.Env = []string{"PATH=" + dir + ":/usr/bin:/bin", "IMAGES=" + images}
	out, err := run.CombinedOutput()
	if err != nil || strings.Count(string(out), "removed") != 2 {
		t.Errorf("%v: %s", err, out)
	}
	got := map[string]string{}
	list, err := os.ReadDir(images)
	if err != nil {
		t.Fatal(err)
	}
	for _, entry := range list {
		text, err := os.ReadFile(filepath.Join(images, entry.Name()))
		if err != nil {
			t.Fatal(err)
		}
		got[entry.Name()] = string(text)
	}
	if !maps.Equal(got, want) {
		t.Errorf("left %q, want %q", got, want)
	}
}
