package inventory

import (
	"slices"
	"strings"
	"unicode"
)

// placeholders returns the dummy values that vendors leave in SMBIOS, in lower case and without separators.
func placeholders() []string {
	return []string{
		"allseries", "assettag", "baseboardassettag", "baseboardserialnumber", "chassisassettag",
		"chassisserialnumber", "default", "defaultstring", "empty", "eval", "filledbyoem", "invalid", "na",
		"noassetinformation", "noassettag", "none", "notapplicable", "notavailable", "notprovided", "notsettable",
		"notspecified", "null", "oem", "oemserial", "productname", "serialnumber", "sernum", "sys9876543210",
		"systemmanufacturer", "systemname", "systemproductname", "systemserialnumb", "systemserialnumber",
		"systemsku", "systemversion", "tobefilledbyoem", "type1family", "type1productconfigid", "undefined",
		"unknow", "unknown", "unspecified",
	}
}

// isPlaceholder reports whether an SMBIOS string is a dummy value: a known placeholder in any spelling, one repeated
// character, or a run of ascending digits with an optional prefix.
func isPlaceholder(text string) bool {
	plain := strings.Map(func(r rune) rune {
		if unicode.IsLetter(r) || unicode.IsDigit(r) {
			return unicode.ToLower(r)
		}
		return -1
	}, text)
	if plain == "" || slices.Contains(placeholders(), plain) {
		return true
	}
	same := strings.Trim(plain, string([]rune(plain)[:1])) == ""
	if same && (len(plain) > 3 || plain[0] == '0' || plain[0] == 'x') {
		return true
	}
	const ascending = "012345678901234567890"
	digits := strings.TrimLeftFunc(plain, unicode.IsLetter)
	// Abbreviations for board serial number, asset tag and so on.
	prefixes := []string{"", "sn", "bsn", "csn", "psn", "ssn", "atn", "mb", "sys"}
	return len(digits) >= 5 && strings.Contains(ascending, digits) &&
		slices.Contains(prefixes, strings.TrimSuffix(plain, digits))
}
