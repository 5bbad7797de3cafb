package kube

import "testing"

func TestStorageAmount(t *testing.T) {
	for text, want := range map[string]int64{
		"": 0, "1": 1, "1500m": 2, "1k": 1000, "1Ki": 1024, "1536Mi": 3 << 29, "5G": 5e9, "12e6": 12e6, "1E": 1e18,
		"1E3": 1000, "7Ei": 1 << 60, "1e999999999": 1 << 60,
	} {
		if got := (StorageAmount{text}).Bytes(); got != want {
			t.Errorf("%q: got %d, want %d", text, got, want)
		}
	}
}
