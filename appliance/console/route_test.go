package console

import (
	"strings"
	"testing"
)

// TestSectionKeys checks that each section has its own key, and that the Help page lists it.
func TestSectionKeys(t *testing.T) {
	help := ask(healthy(), "/help").Body.String()
	for _, s := range sections() {
		if n := strings.Count(help, `data-key="`+s.Key+`"`); len(s.Key) != 1 || n != 1 {
			t.Errorf("%s has the key %q, which %d links use; want a unique letter", s.Name, s.Key, n)
		}
		if !strings.Contains(help, "<kbd>"+s.Key+"</kbd> "+s.Name) {
			t.Errorf("the Help page does not list the key of %s", s.Name)
		}
	}
}
