package setup

import (
	"crypto/ecdsa"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base32"
	"encoding/hex"
	"fmt"
	"math/big"
	"strings"
	"unicode"

	"github.com/sethvargo/go-diceware/diceware"
)

const fingerprintWords = 8 // of 1296, which makes 82 bits

// Fingerprint returns a public machine key as words that a person can read over the phone. They are from the short
// list of the Electronic Frontier Foundation.
func Fingerprint(key string) string {
	sum := sha256.Sum256([]byte(key))
	rest, die, list := new(big.Int).SetBytes(sum[:]), new(big.Int), diceware.WordListEffSmall()
	words := make([]string, fingerprintWords)
	for i := range words {
		roll := 0
		for range list.Digits() {
			rest.DivMod(rest, big.NewInt(6), die)
			roll = 10*roll + 1 + int(die.Int64())
		}
		words[i] = strings.ReplaceAll(list.WordAt(roll), "-", "")
	}
	return strings.Join(words, " ")
}

// ParseFingerprint normalizes a fingerprint as a person types it, in any case and with any separators.
func ParseFingerprint(text string) (string, error) {
	words := strings.FieldsFunc(strings.ToLower(text), func(r rune) bool { return !unicode.IsLetter(r) })
	if len(words) != fingerprintWords {
		return "", fmt.Errorf("cannot use fingerprint %.100q: want the %d words on the machine's screen, in quotes",
			text, fingerprintWords)
	}
	return strings.Join(words, " "), nil
}

// Code returns the secret that the screen of a machine shows if its medium names no operator. It has 60 bits, in
// Crockford's base 32.
func Code(key *ecdsa.PrivateKey) string {
	text := base32.NewEncoding("0123456789ABCDEFGHJKMNPQRSTVWXYZ").EncodeToString(Derive(key, "code"))
	return text[:4] + "-" + text[4:8] + "-" + text[8:12]
}

// Derive returns a value that depends only on a machine key and a purpose, and does not reveal the key.
func Derive(key *ecdsa.PrivateKey, purpose string) []byte {
	secret, _ := key.Bytes() // it fails only for an unknown curve
	return authenticate(secret, purpose)
}

// proveCode binds a code to the key of the server, so that another server cannot forward it.
func proveCode(code, machine string) string {
	code = strings.NewReplacer("-", "", " ", "", "O", "0", "I", "1", "L", "1").Replace(strings.ToUpper(code))
	return hex.EncodeToString(authenticate([]byte(code), machine))
}

func authenticate(key []byte, text string) []byte {
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(text))
	return mac.Sum(nil)
}
