package controlplane

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"roost/appliance/component/openstack/deployment"
)

// TestUpkeep runs a round of each unit's work with programs that write down how they were called.
func TestUpkeep(t *testing.T) {
	dir := t.TempDir()
	called := filepath.Join(dir, "called")
	for name, text := range map[string]string{
		"manage": "#!/bin/sh\necho \"$@\" >>" + called + "\nexit 1\n", // the rest is done all the same
		"sleep":  "#!/bin/sh\necho sleep \"$@\" >>" + called + "\n[ $1 = 15m ] || kill $PPID\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	month := regexp.MustCompile(`20\d\d-\d\d-\d\d`)
	if err := os.WriteFile(filepath.Join(dir, "forgotten"), []byte("echo forgotten \"$@\" >>"+called+"\n"),
		0o600); err != nil {
		t.Fatal(err)
	}
	for user, want := range map[string]string{
		"nova":      "db archive_deleted_rows --all-cells --until-complete --purge --before DATE\n",
		"cinder":    "db purge 30\n",
		"placement": "",
	} {
		if err := os.RemoveAll(called); err != nil {
			t.Fatal(err)
		}
		u := fullLayout().maintenance(user)
		script := strings.Trim(u.Exec[2], "'")
		script = strings.NewReplacer("$$", "$", "%%", "%", "%d", "/keys", "/usr/bin/"+user+"-manage",
			filepath.Join(dir, "manage"),
			"/"+orphanScriptPath, filepath.Join(dir, "forgotten")).Replace(script)
		run := exec.Command("/bin/sh", "-c", script)
		run.Env = []string{"PATH=" + dir + ":/usr/bin:/bin"}
		out, _ := run.CombinedOutput() // the last sleep ends it
		b, err := os.ReadFile(called)
		if err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		got := string(b)
		if date := month.FindString(got); date != "" {
			if at, err := time.Parse(time.DateOnly, date); err != nil || time.Since(at) < 29*24*time.Hour ||
				time.Since(at) > 32*24*time.Hour {
				t.Errorf("rows deleted since %s are kept", date)
			}
		}
		if want != "" {
			want = "--config-file=/keys/" + user + ".conf " + want
		}
		if user == "cinder" {
			want += "forgotten /" + deployment.CephConf + " /keys/cinder.keyring\n"
		}
		want = "sleep 15m\n--config-file=/keys/" + user + ".conf db online_data_migrations\n" + want + "sleep 7d\n"
		got = month.ReplaceAllString(got, "DATE")
		if got != want {
			t.Errorf("%s: got\n%swant\n%s%s", user, got, want, out)
		}
	}
}

// TestNovaServesTwo holds that nova's API answers while one of its requests waits for a hypervisor.
func TestNovaServesTwo(t *testing.T) {
	for _, x := range deployment.AllProjects() {
		line := strings.Join(layout{&deployment.Plan{}}.api(x).Exec, " ")
		if strings.Contains(line, "--processes 1 --threads 1 ") && x.Name != "nova-metadata" {
			t.Errorf("%s serves one request at a time: %s", x.Name, line)
		}
	}
}
