package api

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"testing"
	"time"

	"roost/appliance/spec"
)

var update = flag.Bool("update", false, "rewrite the golden files")

// TestGolden holds the JSON of every type that is stored or crosses a wire. A changed golden file means that running
// sites hold records the new code reads differently: add fields, never rename or retype them.
func TestGolden(t *testing.T) {
	values := map[string]any{
		"Administered":        &AdminResult{},
		"Administration":      &AdminRequest{},
		"Adoption":            &Adoption{},
		"Alarm":               &Alarm{},
		"Applications":        &Applications{},
		"Approval":            &Approval{},
		"Assignment":          &Assignment{},
		"AuthorityRequest":    &AuthorityRequest{},
		"BMC":                 &BMC{},
		"BMCOrders":           &BMCOrders{},
		"BMCReport":           &BMCReport{},
		"Claim":               &Claim{},
		"ClaimResult":         &ClaimResult{},
		"ConfigPlan":          &ConfigPlan{},
		"ConsoleCertificate":  &ConsoleCertificate{},
		"ControllerAuthority": &ControllerAuthority{},
		"CredentialRequest":   &CredentialRequest{},
		"Credentials":         &Credentials{},
		"DataBackups":         &DataBackups{},
		"DataRestores":        &DataRestores{},
		"DataBackupStatus":    &DataBackupStatus{},
		"Despite":             &AlarmOverride{},
		"CephUpgradeRequest":  &CephUpgradeRequest{},
		"Enrolment":           &Enrollment{},
		"Entry":               &Entry{},
		"Event":               &Event{},
		"ForgetRequest":       &ForgetRequest{},
		"Grant":               &Grant{},
		"Graphs":              &Graphs{},
		"Handover":            &Handover{},
		"Health":              &Health{},
		"Host":                &Host{},
		"HostAlarms":          &HostAlarms{},
		"HostLog":             &HostLog{},
		"Inventory":           &Inventory{},
		"JournalLine":         &JournalLine{},
		"JournalQuery":        &JournalQuery{},
		"RemoteRequest":       &RemoteRequest{},
		"List":                &List[Record]{},
		"Mark":                &Annotation{},
		"Membership":          &Membership{},
		"Notification":        &Notification{},
		"Operator":            &Operator{},
		"Orders":              &Orders{},
		"Overview":            &Overview{},
		"Placement":           &Placement{},
		"Problem":             &Problem{},
		"RebuildRequest":      &RebuildRequest{},
		"Receiver":            &Receiver{},
		"Record":              &Record{},
		"Release":             &Release{},
		"ReleasePackage":      &ReleasePackage{},
		"Remark":              &ManualReport{},
		"Report":              &Report{},
		"ServiceGroup":        &ServiceGroup{},
		"Session":             &Session{},
		"Site":                &Site{},
		"SiteShutdown":        &SiteShutdown{},
		"SiteShutdownRequest": &SiteShutdownRequest{},
		"SiteStatus":          &SiteStatus{},
		"SiteUsage":           &SiteUsage{},
		"SkipRequest":         &SkipRequest{},
		"StageRequest":        &StageRequest{},
		"Staging":             &Staging{},
		"StoreStatus":         &StoreStatus{},
		"Ticket":              &Ticket{},
		"UndoPlan":            &UndoPlan{},
		"UndoRequest":         &UndoRequest{},
		"Update":              &Update{},
		"VMImage":             &VMImage{},
		"VMImageRequest":      &VMImageRequest{},
		"VMImport":            &VMImport{},
		"VMImportRequest":     &VMImportRequest{},
		"Vote":                &Member{},
		"VoteRequest":         &MemberRequest{},
		"Config":              &spec.Config{},
		"Difference":          &spec.Difference{},
		"SiteConfig":          &spec.SiteConfig{},
		"SiteRevision":        &spec.SiteRevision{},
		"VM":                  &VM{},
		"VMRequest":           &VMRequest{},
		"Inspection":          &Inspection{},
		"Workloads":           &Workloads{},
	}
	for name, v := range values {
		t.Run(name, func(t *testing.T) {
			fill(reflect.ValueOf(v).Elem(), name)
			got, err := json.MarshalIndent(v, "", "  ")
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, '\n')
			path := filepath.Join("testdata", name+".json")
			if *update {
				if err := os.WriteFile(path, got, 0o644); err != nil {
					t.Fatal(err)
				}
			}
			want, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			if !bytes.Equal(got, want) {
				t.Errorf("stored form of %s changed:\n%s", name, got)
			}
			back := reflect.New(reflect.TypeOf(v).Elem())
			decoder := json.NewDecoder(bytes.NewReader(want))
			decoder.DisallowUnknownFields()
			if err := decoder.Decode(back.Interface()); err != nil {
				t.Fatal(err)
			}
			if !reflect.DeepEqual(back.Interface(), v) {
				t.Errorf("%s does not survive its JSON", name)
			}
		})
	}
}

// TestRecordsWithoutSections checks that records written before their types had embedded sections decode and encode
// to the same JSON, apart from the order of keys.
func TestRecordsWithoutSections(t *testing.T) {
	for name, record := range map[string]any{
		"Host": &Host{}, "Report": &Report{}, "Orders": &Orders{}, "Config": &spec.Config{},
		"SiteConfig": &spec.SiteConfig{},
	} {
		old, err := os.ReadFile(filepath.Join("testdata", "flat", name+".json"))
		if err != nil {
			t.Fatal(err)
		}
		if err := json.Unmarshal(old, record); err != nil {
			t.Fatal(err)
		}
		encoded, err := json.Marshal(record)
		if err != nil {
			t.Fatal(err)
		}
		retired := regexp.MustCompile(`,\s*"encryptForWitness": true`)
		old = retired.ReplaceAll(old, nil)
		var got, want any
		if err := errors.Join(json.Unmarshal(encoded, &got), json.Unmarshal(old, &want)); err != nil {
			t.Fatal(err)
		}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%s changed:\n%s", name, encoded)
		}
	}
}

// fill gives every field a nonzero value that depends only on its path of Go names. A field that is missing from the
// JSON, or has the JSON name of another, changes the output, and a new field does not change the values of the others.
func fill(v reflect.Value, path string) {
	n := int64(crc32.ChecksumIEEE([]byte(path))%65535 + 1)
	switch v.Kind() {
	case reflect.String:
		v.SetString(fmt.Sprintf("s%d", n))
	case reflect.Int, reflect.Int64:
		v.SetInt(n)
	case reflect.Uint8:
		v.SetUint(uint64(n%255 + 1))
	case reflect.Uint16, reflect.Uint32, reflect.Uint64:
		v.SetUint(uint64(n))
	case reflect.Float64:
		v.SetFloat(float64(n) + 0.5)
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem(), path)
	case reflect.Slice:
		if v.Type() == reflect.TypeFor[json.RawMessage]() {
			v.SetBytes([]byte(`"raw"`))
			return
		}
		if v.Type().Elem().Kind() == reflect.Uint8 {
			v.SetBytes([]byte("bytes"))
			return
		}
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0), path)
	case reflect.Interface:
		v.Set(reflect.ValueOf(fmt.Sprintf("s%d", n)))
	case reflect.Map:
		key := reflect.New(v.Type().Key()).Elem()
		value := reflect.New(v.Type().Elem()).Elem()
		fill(key, path+".key")
		fill(value, path)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(key, value)
	case reflect.Struct:
		if v.Type() == reflect.TypeFor[time.Time]() {
			v.Set(reflect.ValueOf(time.Unix(1700000000+n, 0).UTC()))
			return
		}
		for i := range v.NumField() {
			if field := v.Type().Field(i); field.IsExported() && field.Tag.Get("json") != "-" {
				fill(v.Field(i), path+"."+field.Name)
			}
		}
	default:
		panic("no sample for " + v.Type().String())
	}
}
