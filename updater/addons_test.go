package updater_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/images"
	"roost/updater"
	"roost/updater/boot"
)

// withAddons returns a running machine whose releases 0.9, 1 and 2 have add-ons. Release 3 has none.
func withAddons(t *testing.T) *machine {
	m := start(t)
	for _, version := range []string{"0.9", "1", "2"} {
		r := m.documents[version]
		for _, name := range []string{"a", "b", "fatal", "left", "offline", "right"} {
			r.Addons = append(r.Addons, images.Addon{
				Name: name, Arguments: []string{name}, File: []byte(version + " " + name + " signed"),
			})
		}
		r.Addons = append(r.Addons, images.Addon{Name: "unsigned", Arguments: []string{"x"}, File: []byte("x")})
		m.documents[version] = r
	}
	return m
}

// loadAddons is the stub. It reports whether the kernel boots: never with fatal, and with left only beside right.
func (m *machine) loadAddons(file string) bool {
	name, _ := boot.ParseName(file)
	m.arguments = nil
	for path, data := range m.esp.Files() {
		if strings.HasPrefix(path, name.Base+".efi.extra.d/") && strings.HasSuffix(string(data), " signed") {
			m.arguments = append(m.arguments, strings.Fields(string(data))[1])
		}
	}
	slices.Sort(m.arguments)
	return !m.has("fatal") && m.has("left") == m.has("right")
}

func (m *machine) has(argument string) bool { return slices.Contains(m.arguments, argument) }

// reconcile runs one round with a selection. After a power cut the status is zero.
func (m *machine) reconcile(t *testing.T, selection string) updater.AddonStatus {
	t.Helper()
	m.updater.Addons = updater.Addons{
		Available: m.documents[m.version].Addons, CommandLine: "ro " + strings.Join(m.arguments, " "),
		Selected: func() ([]string, error) { return strings.Fields(selection), nil },
	}
	var unreachable error
	if m.has("offline") {
		unreachable = errors.New("no route")
	}
	status, err := m.updater.ReconcileAddons(t.Context(), unreachable)
	if m.disk.Tick() != nil {
		return updater.AddonStatus{}
	}
	if err != nil {
		t.Fatal(err)
	}
	return status
}

// choose applies a selection, with all the restarts that it needs.
func (m *machine) choose(t *testing.T, selection string) (status updater.AddonStatus) {
	t.Helper()
	for range 6 {
		status = m.reconcile(t, selection)
		switch {
		case status.Trial:
			m.uptime += 10 * time.Minute
		case !status.Pending && !status.Reboot:
			return status
		case !m.on(t, 0):
			t.Fatalf("nothing comes up:\n%s", m.describe())
		}
	}
	t.Fatalf("no end:\n%s", m.describe())
	return status
}

func (m *machine) wantArguments(t *testing.T, allowed ...string) {
	t.Helper()
	if !slices.Contains(allowed, strings.Join(m.arguments, " ")) {
		t.Fatalf("the kernel has %q, want one of %q:\n%s", m.arguments, allowed, m.describe())
	}
}

// TestAddonsPowerCut changes the selection, and cuts the power at every operation and again during the recovery. The
// host must always boot with the entire old or new selection, and end with the right one.
func TestAddonsPowerCut(t *testing.T) {
	const old = "a left right"
	for selection, reason := range map[string]string{
		"b left right": "", "": "", "fatal": "did not come up in 2 boot attempts", "offline": "the host did not",
	} {
		t.Run(selection, func(t *testing.T) {
			for at, interrupted := 1, true; interrupted; at++ {
				for seed := range uint64(24) {
					m := withAddons(t)
					m.choose(t, old)
					m.restart(1)
					m.on(t, 0)
					for i, at := range []int{at, 1 + int(seed)} {
						m.disk.CutAt(at, seed%2 == 1)
						m.choose(t, selection)
						if i == 0 {
							interrupted = m.disk.Tick() != nil
						}
						m.restart(seed)
						if !m.on(t, seed) {
							t.Fatalf("cut at %d, seed %d: nothing comes up:\n%s", at, seed, m.describe())
						}
						m.wantArguments(t, old, selection)
					}
					failure := m.choose(t, selection).Failure
					m.on(t, 0)
					want(t, m, "by edge_1.efi")
					if reason != "" && (failure == nil || !strings.Contains(failure.Reason, reason)) {
						t.Fatalf("cut at %d, seed %d: failure %+v", at, seed, failure)
					}
					if failure != nil { // two power cuts also use up the tries of a good selection
						m.wantArguments(t, old)
					} else {
						m.wantArguments(t, selection)
					}
				}
			}
		})
	}
}

func TestAddonsFailure(t *testing.T) {
	for selection, reason := range map[string]string{
		"fatal":      "the host did not come up in 2 boot attempts",
		"offline":    "the host did not reach its site: no route",
		"b unsigned": "the firmware did not load unsigned",
	} {
		m := withAddons(t)
		m.choose(t, "a")
		if f := m.choose(t, selection).Failure; f == nil || f.Reason != reason {
			t.Errorf("%s: %+v", selection, f)
		}
		m.wantArguments(t, "a")
		want(t, m, "[edge_1.efi edge_1.efi.extra.d/a.addon.efi]")
		if m.reconcile(t, "a").Failure != nil || !m.reconcile(t, selection).Pending || m.reconcile(t, "a").Pending {
			t.Errorf("%s cannot be selected again and withdrawn", selection)
		}
		want(t, m, "[edge_1.efi edge_1.efi.extra.d/a.addon.efi]")
	}
}

// TestAddonsAndUpdates updates, downgrades and rolls back while another selection is pending.
func TestAddonsAndUpdates(t *testing.T) {
	for _, version := range []string{"2", "0.9"} {
		m := withAddons(t)
		m.choose(t, "a")
		m.reconcile(t, "b")
		if err := m.updater.Update(t.Context(), version, true); err != nil {
			t.Fatal(err)
		}
		for !m.rebooting {
			if _, err := m.updater.Advance(t.Context()); err != nil {
				t.Fatal(err)
			}
			m.reconcile(t, "b")
		}
		m.work(t)
		want(t, m, "runs "+version, "phase committed")
		m.wantArguments(t, "a")
		if m.reconcile(t, "a").Pending {
			t.Error("the files are not those of the new release")
		}
		m.choose(t, "b")
		m.wantArguments(t, "b")
		m.reconcile(t, "a b")
		if err := m.updater.Rollback(t.Context()); err != nil {
			t.Fatal(err)
		}
		m.work(t)
		want(t, m, "runs 1", "phase rolled-back")
		m.wantArguments(t, "a")
		if err := m.updater.Update(t.Context(), "3", false); err != nil {
			t.Fatal(err)
		}
		m.work(t)
		m.wantArguments(t, "")
		want(t, m, "[edge_1.efi edge_1.efi.extra.d/a.addon.efi edge_3.efi]")
	}
}

// TestAddonsAfterFailedRollback checks that a trial of add-ons is not taken for another boot of a failed release.
func TestAddonsAfterFailedRollback(t *testing.T) {
	m := withAddons(t)
	if err := m.updater.Update(t.Context(), "2", false); err != nil {
		t.Fatal(err)
	}
	m.work(t)
	m.slots.holds[0] = "damaged"
	if err := m.updater.Rollback(t.Context()); err != nil {
		t.Fatal(err)
	}
	m.work(t)
	m.choose(t, "a")
	m.wantArguments(t, "a")
	want(t, m, "runs 2", "phase failed")
}

func TestAddonsWithoutPartition(t *testing.T) {
	m := withAddons(t)
	m.updater.Boot = unreadable{}
	m.reconcile(t, "") // a host without add-ons does not need it
	m.updater.Boot = m.esp
	m.reconcile(t, "offline")
	for range 2 {
		m.on(t, 0)
		m.updater.Boot = unreadable{}
		for _, want := range []bool{false, true} {
			if status, err := m.updater.ReconcileAddons(t.Context(), errors.New("no route")); status.Reboot != want {
				t.Fatalf("after %s: %+v, %v", m.uptime, status, err)
			}
			m.uptime += 10 * time.Minute
		}
	}
	m.on(t, 0)
	m.wantArguments(t, "")
}

func TestAddonsRepairOriginal(t *testing.T) {
	for _, selection := range []string{"a", "offline"} {
		m := withAddons(t)
		original := m.esp.Files()["edge_1.efi"]
		m.reconcile(t, selection)
		m.on(t, 0)
		m.esp.Put("edge_1.efi", []byte("damaged"))
		m.choose(t, selection)
		if !slices.Equal(m.esp.Files()["edge_1.efi"], original) {
			t.Errorf("%s: the UKI is still damaged", selection)
		}
	}
}
