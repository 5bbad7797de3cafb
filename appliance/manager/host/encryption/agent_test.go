package encryption

import (
	"context"
	"crypto/ecdsa"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/linux"
	"roost/appliance/spec"
	"roost/appliance/trust"
	"roost/images"
	"roost/images/durable"
	"roost/updater/luks"
)

// model is a host with a TPM and a LUKS header. The scenario firmware/tpm has the real ones.
type model struct {
	*testing.T
	random *rand.Rand
	root   *ecdsa.PrivateKey
	agent  *Agent
	faulty bool // a step may be the last before a power cut

	encrypted, converting bool
	keys, stored          []string // in the header, and at the site
	slots                 map[images.Digest]sealedKey
	record                json.RawMessage
	restarts              uint8

	tpm, firmware, counter int
	running, fallback      *images.Signers
	arguments              string
	settled                bool
}

type sealedKey struct {
	luks.Binding
	tpm int
}

var errCut = errors.New("power cut")

func (m *model) step(effect func()) error {
	cut := m.faulty && m.random.IntN(8) == 0
	if !cut || m.random.IntN(2) == 0 {
		effect()
	}
	if cut {
		panic(errCut)
	}
	return nil
}

func (m *model) Encrypted() (bool, error)  { return m.encrypted, nil }
func (m *model) ClearKey() (string, error) { return "clear", nil }

func (m *model) Header(context.Context) (*luks.Header, error) {
	h := &luks.Header{Converting: m.converting, Clear: slices.Contains(m.keys, "clear"), Record: m.record}
	h.Restarts = m.restarts
	for id := range m.slots {
		h.Slots = append(h.Slots, luks.Slot{ID: id})
	}
	slices.SortFunc(h.Slots, func(a, b luks.Slot) int { return strings.Compare(string(a.ID), string(b.ID)) })
	return h, nil
}

func (m *model) SetRecord(_ context.Context, r json.RawMessage) error {
	return m.step(func() { m.record = r })
}

func (m *model) SetRestarts(_ context.Context, n uint8) error {
	return m.step(func() { m.restarts = n })
}

func (m *model) AddKey(_ context.Context, key, next string) error {
	if slices.Contains(m.keys, next) {
		return nil
	} else if !slices.Contains(m.keys, key) {
		return luks.ErrWrongKey
	}
	return m.step(func() { m.keys = append(m.keys, next) })
}

func (m *model) RemoveKey(_ context.Context, key string) error {
	return m.step(func() { m.keys = slices.DeleteFunc(m.keys, func(k string) bool { return k == key }) })
}

func (m *model) RemoveClearKey(ctx context.Context, _ string) error { return m.RemoveKey(ctx, "clear") }

func (m *model) Enroll(_ context.Context, key string, b luks.Binding) (luks.Slot, error) {
	if !slices.Contains(m.keys, key) {
		return luks.Slot{}, luks.ErrWrongKey
	}
	for _, s := range m.slots {
		if s.Binding == b {
			return luks.Slot{}, errors.New("another key slot has the same policy")
		}
	}
	id := images.DigestOf([]byte(m.next()))
	return luks.Slot{ID: id}, m.step(func() { m.slots[id] = sealedKey{b, m.tpm} })
}

func (m *model) Wipe(_ context.Context, s luks.Slot) error {
	return m.step(func() { delete(m.slots, s.ID) })
}

func (m *model) next() string { m.counter++; return fmt.Sprint(m.counter) }

func signers(certificate, policy int) *images.Signers {
	return &images.Signers{
		SecureBoot: images.Digest(fmt.Sprint(certificate)),
		Policy:     string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: []byte{byte(policy)}})),
	}
}

func newModel(t *testing.T, seed uint64) *model {
	key, _ := certificate.NewKey()
	root, err := trust.NewRoot("lab", key, time.Now())
	files, failed := durable.Open(t.TempDir(), 0o600)
	if err := errors.Join(err, failed); err != nil {
		t.Fatal(err)
	}
	m := &model{
		T: t, random: rand.New(rand.NewPCG(seed, 0)), root: key, slots: map[images.Digest]sealedKey{},
		running: signers(0, 0), fallback: signers(0, 0), settled: true,
		agent: &Agent{Files: files, Root: root.RootPEM()},
	}
	m.boot(false)
	return m
}

// boot fails the test if the host needs its key unexpectedly, or if the site or the root key does not have that.
func (m *model) boot(mayNeedKey bool) {
	if _, missing := m.agent.Files.Read(luks.RequestFile); missing == nil && !m.encrypted {
		m.encrypted = true
		m.converting = true
		m.keys = []string{"clear"}
	}
	pcrs := luks.PCRs{SecureBoot: fmt.Sprint(m.firmware, "/", m.running.SecureBoot)}.WithArguments(m.arguments)
	opens := !m.encrypted || slices.Contains(m.keys, "clear")
	if valid := func(key string) bool { return slices.Contains(m.keys, key) }; !opens {
		record, _, _ := ParseRecord(m.record)
		escrow, err := trust.OpenEscrow(record.Escrow, m.root)
		if !slices.ContainsFunc(escrow.Keys, valid) || !slices.ContainsFunc(m.stored, valid) {
			m.Fatalf("the recovery key is lost: %v", err)
		}
	}
	for _, s := range m.slots {
		opens = opens || s.tpm == m.tpm && s.Policy == m.running.Policy && (s.IsBridge() || s.PCRs == pcrs)
	}
	if !opens && !mayNeedKey {
		m.Fatalf("a planned boot with %+v is sealed: %+v", pcrs, m.slots)
	}
	m.agent = &Agent{
		Volume: m, Files: m.agent.Files, Root: m.agent.Root, Running: m.running, Log: slog.New(slog.DiscardHandler),
		Machine:  Machine{Boot: m.next(), PCRs: pcrs, Recovered: !opens},
		Fallback: func() []*images.Signers { return []*images.Signers{m.fallback} },
		Settled:  func() bool { return m.settled },
		Settings: func() (Settings, error) { return Settings{[]byte(`"public"`), []byte(`"secret"`)}, nil },
		Convert:  func(context.Context) error { return m.step(func() { m.converting = false }) },
		Store:    func(_ context.Context, k api.RecoveryKeys) error { return m.step(func() { m.stored = k.Keys }) },
	}
	if err := m.agent.Load(); err != nil {
		m.Fatal(err)
	}
}

// do repeats an operation after each power cut.
func (m *model) do(operation func() error) {
	defer func() {
		if cause := recover(); cause == errCut {
			m.boot(m.agent.Machine.Recovered)
			m.do(operation)
		} else if cause != nil {
			panic(cause)
		}
	}()
	if err := operation(); err != nil {
		m.Fatal(err)
	}
}

func (m *model) request(action api.EncryptionAction) {
	orders := &api.Orders{HostOrders: api.HostOrders{Encryption: &api.EncryptionRequest{ID: m.next(), Action: action}}}
	m.do(func() error { return errors.Join(m.agent.Apply(m.Context(), orders), m.agent.Reconcile(m.Context())) })
}

// trial tries other keys or add-ons, perhaps with a change of db, and commits them or falls back.
func (m *model) trial() {
	next := signers(m.random.IntN(2), m.random.IntN(3))
	arguments := []string{"", "nosmt"}[m.random.IntN(2)]
	changes := m.random.IntN(2)
	m.settled = false
	m.do(func() error {
		if err := m.agent.Prepare(m.Context(), next, arguments); err != nil || changes == 0 {
			return err
		}
		return m.agent.Bridge(m.Context(), "a test")
	})
	m.firmware += changes
	m.fallback = next
	for range 1 + m.random.IntN(2) {
		m.running, m.fallback, m.arguments, arguments = m.fallback, m.running, arguments, m.arguments
		m.boot(false)
		m.request("")
	}
	m.settled = true
}

// TestPlannedChangesNeedNoKey converts a host and changes it at random, with power cuts. After each change, only the
// present releases and firmware settings may open the partition.
func TestPlannedChangesNeedNoKey(t *testing.T) {
	for seed := range uint64(15) {
		m := newModel(t, seed)
		m.faulty = true
		m.request(api.Encrypt)
		for m.boot(false); m.agent.Status().State != api.Encrypted; {
			m.request("")
		}
		for range 12 {
			switch before := m.keys[0]; m.random.IntN(5) {
			case 0:
				m.request(api.OpenBridge)
				m.firmware++
				m.boot(false)
			case 1:
				m.tpm++
				m.restarts = 3
				m.boot(true)
			case 2:
				m.request(api.NewRecoveryKey)
				if slices.Contains(m.keys, before) {
					t.Fatalf("seed %d: the old recovery key remains", seed)
				}
			default:
				m.trial()
			}
			m.request("")
			if m.restarts != 0 {
				t.Fatalf("seed %d: the count of restarts remains", seed)
			}
			for _, s := range m.slots {
				if s.PCRs != m.agent.Machine.PCRs || s.Policy != m.running.Policy && s.Policy != m.fallback.Policy {
					t.Fatalf("seed %d: the slot %+v remains", seed, s)
				}
			}
			m.boot(false)
			if !slices.Equal(m.keys, m.stored) || len(m.keys) != 1 {
				t.Fatalf("seed %d: the header has %d keys, and the site %d", seed, len(m.keys), len(m.stored))
			}
		}
	}
}

func TestBridgeDuringConversion(t *testing.T) {
	m := newModel(t, 0)
	m.request(api.Encrypt)
	m.boot(false)
	m.request(api.OpenBridge)
	m.request("")
	m.firmware++
	m.boot(false)
	if m.agent.Status().State != api.Encrypted {
		t.Errorf("the host is %s", m.agent.Status())
	}
}

// TestCredentialsInHeader begins with the record of release 0.4, which has them.
func TestCredentialsInHeader(t *testing.T) {
	m := newModel(t, 0)
	m.request(api.Encrypt)
	m.boot(false)
	m.request("")
	m.request("")
	m.do(func() error { return m.agent.writeRecord(t.Context(), []byte(`"secret"`), false) })
	for _, c := range []struct {
		action           api.EncryptionAction
		settings, status string
	}{
		{"", `"public"`, api.CredentialsUndecided},
		{api.IncludeCredentials, `"secret"`, api.CredentialsIncluded},
		{"", `"secret"`, api.CredentialsIncluded},
		{api.OmitCredentials, `"public"`, api.CredentialsOmitted},
		{"", `"public"`, api.CredentialsOmitted},
	} {
		m.boot(false)
		m.request(c.action)
		record, _, err := ParseRecord(m.record)
		if err != nil || string(record.Settings) != c.settings || m.agent.Status().Credentials != c.status {
			t.Errorf("after %q: the header has %s, and the host is %s; %v", c.action, m.record, m.agent.Status(), err)
		}
	}
}

// TestUpdateCuresInitrd has a host that was recovered, because its initrd has no driver for the TPM.
func TestUpdateCuresInitrd(t *testing.T) {
	for _, inInitrd := range []bool{false, true} {
		m := newModel(t, 0)
		m.request(api.Encrypt)
		m.boot(false)
		m.request("")
		m.request("")
		m.boot(false)
		m.agent.Machine.Recovered = true
		m.agent.Machine.Blocker = "a blocker"
		m.agent.Machine.InitrdBlocks = inInitrd
		m.request("")
		next := signers(0, 1)
		err := errors.Join(m.agent.Accept(next), m.agent.Prepare(t.Context(), next, ""))
		if !inInitrd {
			if err == nil || !strings.Contains(err.Error(), "--bridge") {
				t.Errorf("got %v, want a refusal that names the bridge", err)
			}
			continue
		}
		if err != nil || !strings.Contains(m.agent.Status().Bridge, "initrd") {
			t.Fatalf("got %v, and the host is %s", err, m.agent.Status())
		}
		m.running = next
		m.boot(false)
		m.request("")
		if m.agent.Status().Bridge != "" {
			t.Errorf("after the update, the host is %s", m.agent.Status())
		}
	}
}

func TestConversionWaits(t *testing.T) {
	for want, prepare := range map[string]func(*model){
		"fallback release":   func(m *model) { m.fallback = nil },
		"update":             func(m *model) { m.settled = false },
		"Secure Boot is off": func(m *model) { m.agent.Machine.Blocker = "Secure Boot is off" },
		"cannot store": func(m *model) {
			m.agent.Store = func(context.Context, api.RecoveryKeys) error { return errCut }
		},
	} {
		m := newModel(t, 0)
		prepare(m)
		err := m.agent.requestConversion(t.Context())
		m.boot(false)
		if err == nil || !strings.Contains(err.Error(), want) || m.encrypted ||
			m.agent.Accept(nil) != nil {
			t.Errorf("%s: got %v, encrypted %v", want, err, m.encrypted)
		}
	}
	m := newModel(t, 0)
	m.request(api.Encrypt)
	if m.agent.Accept(nil) == nil || m.agent.Accept(signers(1, 1)) != nil {
		t.Error("want a pending conversion to refuse exactly the releases without a policy")
	}
}

func TestFormatterFor(t *testing.T) {
	for _, c := range []struct {
		setting, blocker string
		release          *images.Signers
		want             string
	}{
		{"auto", "", signers(0, 0), "*encryption.formatter"}, {"required", "", signers(0, 0), "*encryption.formatter"},
		{"", "", signers(0, 0), "install.Ext4"}, {"off", "", signers(0, 0), "install.Ext4"},
		{"auto", "no TPM", signers(0, 0), "install.Ext4"}, {"auto", "", nil, "install.Ext4"},
		{"required", "no TPM", signers(0, 0), "<nil>"}, {"required", "", nil, "<nil>"},
	} {
		a := &api.Assignment{Config: spec.Config{Shared: spec.Shared{DiskEncryption: c.setting}}}
		got, err := FormatterFor(Machine{Blocker: c.blocker}, a, c.release, nil, 0)
		if fmt.Sprintf("%T", got) != c.want {
			t.Errorf("%+v: got %T, %v", c, got, err)
		}
	}
}

func FuzzRecord(f *testing.F) {
	var s state
	s.generate()
	text, _ := json.Marshal(Record{Identity: s.Identity})
	f.Add(text)
	refused := &linux.Boot{Refused: true}
	f.Fuzz(func(t *testing.T, text []byte) {
		r, identity, err := ParseRecord(text)
		if err == nil && (identity == nil || r.Explain(Machine{}, refused) == "") {
			t.Error("a record without an identity or a cause")
		}
	})
}
