package inventory

import (
	"slices"
	"strings"
	"unicode"
)

// fillers are what makers leave in SMBIOS where a value should be, in small letters and without what is between words.
func fillers() []string {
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

// filler reports whether a text of SMBIOS is no information: one of the usual words however it is written, one
// character over and over, or digits counted up, perhaps after the name of what they should be.
func filler(text string) bool {
	plain := strings.Map(func(r rune) rune {
		if unicode.IsLetter(r) || unicode.IsDigit(r) {
			return unicode.ToLower(r)
		}
		return -1
	}, text)
	if plain == "" || slices.Contains(fillers(), plain) {
		return true
	}
	same := strings.Trim(plain, string([]rune(plain)[:1])) == ""
	if same && (len(plain) > 3 || plain[0] == '0' || plain[0] == 'x') {
		return true
	}
	const up = "012345678901234567890"
	digits := strings.TrimLeftFunc(plain, unicode.IsLetter)
	// serial number of the board, asset tag, …
	what := []string{"", "sn", "bsn", "csn", "psn", "ssn", "atn", "mb", "sys"}
	return len(digits) >= 5 && strings.Contains(up, digits) && slices.Contains(what, strings.TrimSuffix(plain, digits))
}
