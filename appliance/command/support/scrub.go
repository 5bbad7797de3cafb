package support

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"roost/appliance/spec"
)

// redacted replaces a secret.
const redacted = "(redacted)"

// Scrub redacts possible secrets from a text, such as a journal line: private keys, passwords and tokens, credentials
// in URLs, and words that look random. Release digests and UUIDs are kept.
func Scrub(text string) string {
	return replaceRandom(scrubNamed(text))
}

const secretNames = `passw(?:or)?d|passphrase|secret|token|credentials?|authorization|cookie|` +
	`(?:private|access|api|encryption|session)[-_ ]?key`

// mayNameSecret reports whether a text has a word that each match of secretNames or schemes contains. It is much
// faster than those expressions.
func mayNameSecret(text string) bool {
	folded := strings.ToLower(strings.ToUpper(text)) // covers all case folding of ASCII letters
	return slices.ContainsFunc([]string{
		"passw", "passphrase", "secret", "token", "credential", "authorization", "cookie", "key",
		"bearer", "basic", "negotiate",
	}, func(word string) bool { return strings.Contains(folded, word) })
}

var (
	privateKeys = regexp.MustCompile(`(?s)-----BEGIN [A-Z ]*PRIVATE KEY-----.*?(?:-----END [A-Z ]*PRIVATE KEY-----|$)`)
	userInfo    = regexp.MustCompile(`(://)[^\s/@]*@`)
	urls        = regexp.MustCompile(`[A-Za-z]+://[^\s"\\]+`)
	schemes     = regexp.MustCompile(`(?i)\b(bearer|basic|negotiate)\s+[^\s"',;]+`)
	// NAME=VALUE, "name": "value", --name value, name is value
	named = regexp.MustCompile(`(?i)([\w.-]*(?:` + secretNames + `)[\w.-]*\\?["']?(?:\s*(?:[:=]|=>)\s*|\s+is\s+))` +
		`(\\?"(?:[^"\\]|\\[^"])*\\?"|'[^']*'|[^\s,;)}\]]+)`)
	options = regexp.MustCompile(`(?i)(--[\w-]*(?:` + secretNames + `)[\w-]*\s+)("[^"]*"|'[^']*'|[^\s-][^\s]*)`)
	words   = regexp.MustCompile(`(?:sha256:)?[A-Za-z0-9+/_-]{16,}={0,2}`)
	digits  = regexp.MustCompile(`[0-9a-fA-F]{32}`)
	uuid    = regexp.MustCompile(`^[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)
)

// scrubNamed redacts secrets that are recognizable by their name or format.
func scrubNamed(text string) string {
	text = privateKeys.ReplaceAllString(text, redacted)
	if strings.Contains(text, "://") {
		text = userInfo.ReplaceAllString(text, "${1}"+redacted+"@") // also in a malformed URL
		text = urls.ReplaceAllStringFunc(text, spec.RedactURL)
	}
	if !mayNameSecret(text) {
		return text
	}
	text = schemes.ReplaceAllString(text, "$1 "+redacted)
	text = options.ReplaceAllString(text, "${1}"+redacted)
	return named.ReplaceAllString(text, "${1}"+redacted)
}

func replaceRandom(text string) string {
	return words.ReplaceAllStringFunc(text, func(word string) string {
		if strings.HasPrefix(word, "sha256:") || uuid.MatchString(word) || !isRandom(word) {
			return word
		}
		return redacted
	})
}

// isRandom reports whether a word can be a key in hexadecimal, base32 or base64.
func isRandom(word string) bool {
	var lower, upper, digit, other int
	for _, r := range word {
		switch {
		case r >= 'a' && r <= 'z':
			lower++
		case r >= 'A' && r <= 'Z':
			upper++
		case r >= '0' && r <= '9':
			digit++
		default:
			other++
		}
	}
	switch {
	case digit == 0:
		return false
	case digits.MatchString(word):
		return true
	case lower == 0 || upper == 0:
		return other == 0 && len(word) >= 20
	}
	return len(word) >= 20
}

var secretField = regexp.MustCompile(`(?i)(?:` + secretNames + `)s?$`)

// scrubValue redacts secrets from decoded JSON: fields named like a secret, and the matches of [Scrub] in free text.
// Single words are treated as names or identifiers, and are not checked for randomness.
func scrubValue(value any) any {
	switch v := value.(type) {
	case map[string]any:
		for name, field := range v {
			if mayNameSecret(name) && secretField.MatchString(name) && field != nil && field != "" {
				v[name] = redacted
				continue
			}
			v[name] = scrubValue(field)
		}
	case []any:
		for i := range v {
			v[i] = scrubValue(v[i])
		}
	case string:
		if strings.ContainsAny(v, " \n\t") && !strings.HasPrefix(v, "-----BEGIN CERTIFICATE-----") {
			return Scrub(v)
		}
		return scrubNamed(v)
	}
	return value
}

// encode returns a value as JSON without its secrets.
func encode(value any) ([]byte, error) {
	text, err := json.Marshal(value)
	if err != nil {
		return nil, err
	}
	var plain any
	if err := json.Unmarshal(text, &plain); err != nil {
		return nil, err
	}
	return json.MarshalIndent(scrubValue(plain), "", "  ")
}
