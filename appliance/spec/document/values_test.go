package document

import (
	"bytes"
	"encoding/json"
	"testing"

	"roost/appliance/spec"
	"roost/images/userfile"
)

func TestValuesOfChart(t *testing.T) {
	var c spec.SiteConfig
	err := Read([]byte("applications: {a: {values: {tcp: {8080: a}, day: 2027-01-10, list: [{b: 1}], c: 1}}}"), &c)
	for path, text := range map[string]string{"list.0.b": "9007199254740993", "image.tag": "v2", "tcp.53": "b"} {
		if err == nil {
			err = Set(&c, "applications.a.values."+path, text)
		}
	}
	if err == nil {
		err = Unset(&c, "applications.a.values.c")
	}
	got, _ := json.Marshal(c.Applications["a"].Values)
	const want = `{"day":"2027-01-10","image":{"tag":"v2"},"list":[{"b":9007199254740993}],"tcp":{"53":"b","8080":"a"}}`
	if err != nil || string(got) != want {
		t.Errorf("got %s, %v; want %s", got, err, want)
	}
}

// TestBooleansOfHelm reads values as Helm does, also after they were printed.
func TestBooleansOfHelm(t *testing.T) {
	text := bytes.NewBufferString(`applications: {a: {values: {a: {enabled: no}, list: [On, "off"], y: 'no'}}}`)
	for range 2 {
		var c spec.SiteConfig
		err := Read(text.Bytes(), &c)
		if err == nil {
			err = Set(&c, "applications.a.values.b", "yes")
		}
		got, _ := json.Marshal(c.Applications["a"].Values)
		const want = `{"a":{"enabled":false},"b":true,"list":[true,"off"],"y":"no"}`
		if err != nil || string(got) != want {
			t.Fatalf("%s: got %s, %v; want %s", text, got, err, want)
		}
		text.Reset()
		if err := userfile.WriteYAML(text, c); err != nil {
			t.Fatal(err)
		}
	}
}
