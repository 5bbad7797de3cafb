package kube

import (
	"encoding/json"
	"testing"
)

func TestSelector(t *testing.T) {
	labels := map[string]string{"app": "web", "tier": "front"}
	for text, want := range map[string]bool{
		`{}`:                                    true,
		`{"matchLabels":{"app":"web"}}`:         true,
		`{"matchLabels":{"app":"web","x":"y"}}`: false,
		`{"matchExpressions":[{"key":"app","operator":"In","values":["db","web"]}]}`:         true,
		`{"matchExpressions":[{"key":"app","operator":"NotIn","values":["web"]}]}`:           false,
		`{"matchExpressions":[{"key":"none","operator":"NotIn","values":["web"]}]}`:          true,
		`{"matchExpressions":[{"key":"app","operator":"Exists"}]}`:                           true,
		`{"matchExpressions":[{"key":"app","operator":"DoesNotExist"}]}`:                     false,
		`{"matchExpressions":[{"key":"app","operator":"Like","values":["w*"]}]}`:             false,
		`{"matchLabels":{"app":"web"},"matchExpressions":[{"key":"z","operator":"Exists"}]}`: false,
	} {
		var s Selector
		if err := json.Unmarshal([]byte(text), &s); err != nil {
			t.Fatal(err)
		}
		if got := s.Matches(labels); got != want {
			t.Errorf("%s: got %v", text, got)
		}
	}
}
