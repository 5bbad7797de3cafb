package released

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"testing"
)

// answers holds the responses of a release to GET requests.
type answers struct {
	byPath  map[string]any
	derived []string // names of the fields that are not compared
}

func readAnswers(t *testing.T, file string) (a answers) {
	t.Helper()
	if err := json.Unmarshal(readFile(t, file), &a.byPath); err != nil {
		t.Fatal(err)
	}
	return a
}

// compare checks the responses to GET requests against the recorded ones. Lists may have grown.
func (a answers) compare(t *testing.T, transport http.RoundTripper, url string, wanted func(path string) bool) {
	t.Helper()
	for path, then := range a.byPath {
		if !wanted(path) {
			continue
		}
		response, err := (&http.Client{Transport: transport}).Get(url + path)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(response.Body)
		response.Body.Close()
		if err != nil || response.StatusCode != http.StatusOK {
			t.Fatalf("GET %s: %s, %v\n%s", path, response.Status, err, body)
		}
		then := a.storedPart(then)
		now := a.storedPart(decode(t, body))
		for _, difference := range lost("", then, now) {
			t.Errorf("GET %s: %s", path, difference)
		}
	}
}

// storedPart returns a response without what a running site observes or derives again, and with the items of lists by
// their keys.
func (a answers) storedPart(response any) any {
	if list, is := response.([]any); is {
		out := make([]any, len(list))
		for i, item := range list {
			out[i] = a.storedPart(item)
		}
		return out
	}
	object, is := response.(map[string]any)
	if !is {
		return response
	}
	derived := slices.Clone(a.derived)
	if object["points"] != nil || object["kind"] == "alarm" { // graphs, and their marks of active alarms, end now
		derived = append(derived, "from", "to")
	}
	if object["source"] == "records" && object["state"] == "standing" { // the site words such an alarm again
		derived = append(derived, "text", "changed")
	}
	out := map[string]any{}
	for name, value := range object {
		if !slices.Contains(derived, name) {
			out[name] = a.storedPart(value)
		}
	}
	if items, is := object["items"].([]any); is {
		byKey := map[string]any{}
		for _, item := range items {
			fields := item.(map[string]any)
			first := slices.IndexFunc(itemKeys, func(key string) bool { return fields[key] != nil })
			if fields["state"] != "pending" { // such an alarm ends or is raised at any moment
				byKey[fmt.Sprint(fields[itemKeys[first]])] = a.storedPart(item)
			}
		}
		out["items"] = byKey
	}
	return out
}

var itemKeys = []string{"id", "digest", "fingerprint", "name", "revision"}
