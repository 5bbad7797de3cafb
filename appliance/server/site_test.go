package server

import (
	"net/http"
	"strings"
	"testing"
)

func TestOnlyOperatorsSeeOperators(t *testing.T) {
	o := newOffice(t)
	for caller := range o.callers {
		answer := o.call(caller, http.MethodGet, "/v1/site", "")
		sees := strings.Contains(answer.Body.String(), "admin admin")
		if answer.Code != http.StatusOK || sees != (rank(access(caller)) >= 0) {
			t.Errorf("%s: %d %s", caller, answer.Code, answer.Body)
		}
	}
}
