package definition_test

import (
	"errors"
	"fmt"
	"testing"

	"roost/test/definition"
)

func Example() {
	permitted, err := definition.ParsePermitted([]byte(`
- paths: [server/created, libvirt/devices/disk*/alias]
  reason: Nova and libvirt set them.
- paths: [server/name]
  when: [beside]
  reason: The original still has the name.`))
	original := definition.Fields{}
	restored := definition.Fields{}
	err = errors.Join(err,
		original.AddJSON("server", []byte(`{"id": "a1", "name": "web", "created": 1, "tags": ["shop"]}`)),
		restored.AddJSON("server", []byte(`{"id": "b2", "name": "copy", "created": 2, "tags": []}`)),
		original.AddXML("libvirt", []byte(`<domain><uuid>a1</uuid><os><loader secure="yes"/></os>
			<devices><disk/><disk bus="scsi"><alias name="1"/></disk></devices></domain>`)),
		restored.AddXML("libvirt", []byte(`<domain><uuid>b2</uuid><os/>
			<devices><disk/><disk bus="virtio"><alias name="2"/></disk></devices></domain>`)))
	original.Replace("a1", "VM")
	restored.Replace("b2", "VM")
	fmt.Println(errors.Join(err, permitted.Compare(original, restored, "beside")))
	// Output:
	// the restored definition differs from the original:
	// 	libvirt/devices/disk[1]/@bus: was "scsi", is "virtio"
	// 	libvirt/os/loader: was "", is absent
	// 	libvirt/os/loader/@secure: was "yes", is absent
	// 	server/tags: was absent, is []
	// 	server/tags/0: was "shop", is absent
}

func TestCompare(t *testing.T) {
	permitted, err := definition.ParsePermitted([]byte(`[{paths: [a/name], when: [beside], reason: It is taken.}]`))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		original, restored, restore string
		equal                       bool
	}{
		{`{"name": 1}`, `{"name": 2}`, "beside", true},
		{`{"name": 1}`, `{"name": 2}`, "in place", false},
		{`{"names": 1}`, `{"names": 2}`, "beside", false},
		{`{"b": null}`, `{"b": ""}`, "beside", false},
		{`{"b": 1}`, `{"b": "1"}`, "beside", false},
		{`{"b": 9007199254740993}`, `{"b": 9007199254740992}`, "beside", false},
	} {
		original := definition.Fields{}
		restored := definition.Fields{}
		err := errors.Join(original.AddJSON("a", []byte(c.original)), restored.AddJSON("a", []byte(c.restored)))
		if err != nil {
			t.Fatal(err)
		}
		if err := permitted.Compare(original, restored, c.restore); (err == nil) != c.equal {
			t.Errorf("%+v: %v", c, err)
		}
	}
	if permitted.Compare(definition.Fields{}, definition.Fields{}) == nil {
		t.Error("two empty definitions pass")
	}
}

func TestEntryNeedsPathsAndReason(t *testing.T) {
	for _, list := range []string{`[{paths: [a]}]`, `[{reason: b}]`, `[{paths: [a], reason: b, whn: [c]}]`} {
		if _, err := definition.ParsePermitted([]byte(list)); err == nil {
			t.Errorf("%s is accepted", list)
		}
	}
}
