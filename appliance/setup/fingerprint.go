package setup

import (
	"crypto/ecdsa"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base32"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"sync"
	"unicode"

	"github.com/sethvargo/go-diceware/diceware"
)

const (
	fingerprintWords = 8 // eight words have 82 bits
	listLength       = 6 * 6 * 6 * 6
	wordPrefix       = 3 // letters that identify a word
)

// wordList returns the second short list of the Electronic Frontier Foundation.
var wordList = sync.OnceValue(func() (words []string) {
	for n := range listLength {
		roll := 1111 + n/216*1000 + n/36%6*100 + n/6%6*10 + n%6
		words = append(words, strings.ReplaceAll(diceware.WordListEffSmall().WordAt(roll), "-", ""))
	}
	return words
})

// Fingerprint returns a public machine key as words that a person can read over the phone.
func Fingerprint(key string) string {
	sum := sha256.Sum256([]byte(key))
	words := make([]string, fingerprintWords)
	for i := range words {
		words[i] = wordList()[binary.BigEndian.Uint32(sum[4*i:])%listLength]
	}
	return strings.Join(words, " ")
}

// ParseFingerprint normalizes a fingerprint as a person types it: in any case, with any separators, and with only the
// start of each word spelled correctly.
func ParseFingerprint(text string) (string, error) {
	words := strings.FieldsFunc(strings.ToLower(text), func(r rune) bool { return !unicode.IsLetter(r) })
	if len(words) != fingerprintWords {
		return "", fmt.Errorf("cannot use fingerprint %.100q: want the %d words on the machine's screen, in quotes",
			text, fingerprintWords)
	}
	for i, typed := range words {
		at := slices.IndexFunc(wordList(),
			func(word string) bool { return strings.HasPrefix(typed, word[:wordPrefix]) })
		if at < 0 {
			return "", fmt.Errorf("cannot use fingerprint: no word starts like %.20q; check its first %d letters",
				typed,
				wordPrefix)
		}
		words[i] = wordList()[at]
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
