package kube

import (
	"math/big"
	"strings"
)

// StorageAmount is the storage in a list of resources.
type StorageAmount struct{ Storage string }

// Bytes returns the amount of storage, rounded up and capped at 1 EiB; 0 if there is none. The API server has validated
// the quantity.
func (a StorageAmount) Bytes() int64 {
	const limit = 1 << 60
	text := a.Storage
	unit := big.NewRat(1, 1)
	for i, prefix := range []string{"K", "M", "G", "T", "P", "E"} {
		if number, ok := strings.CutSuffix(text, prefix+"i"); ok {
			text = number
			unit = big.NewRat(1<<(10*(i+1)), 1)
		}
	}
	for suffix, exponent := range map[string]string{
		"n": "e-9", "u": "e-6", "m": "e-3", "k": "e3", "M": "e6", "G": "e9", "T": "e12", "P": "e15", "E": "e18",
	} {
		if number, ok := strings.CutSuffix(text, suffix); ok {
			text = number + exponent
		}
	}
	if _, exponent, _ := strings.Cut(text, "e"); len(exponent) > 2 { // it would take long to compute
		return limit
	}
	n, ok := new(big.Rat).SetString(text)
	if !ok || n.Sign() < 0 {
		return 0
	}
	if n.Mul(n, unit).Cmp(big.NewRat(limit, 1)) > 0 {
		return limit
	}
	bytes := new(big.Int).Quo(n.Num(), n.Denom()).Int64()
	if !n.IsInt() {
		bytes++
	}
	return bytes
}
