package api

import "strings"

// UniqueUUID returns u in lowercase, or "" if it is a factory placeholder.
func UniqueUUID(u string) string {
	u = strings.ToLower(strings.TrimSpace(u))
	digits := strings.ReplaceAll(u, "-", "")
	if len(digits) != 32 || strings.Repeat(digits[:2], 16) == digits {
		return ""
	}
	if tail := digits[16:]; tail == strings.Repeat("f", 16) || tail == strings.Repeat("0", 16) {
		return "" // half of it was never written
	}
	for _, filler := range factoryUUIDs() {
		if SameUUID(u, filler) {
			return ""
		}
	}
	return u
}

// factoryUUIDs returns placeholders that many vendors ship in their boards, as known from fleet management tools.
func factoryUUIDs() []string {
	return []string{
		"03000200-0400-0500-0006-000700080009",
		"03020100-0504-0706-0809-0a0b0c0d0e0f",
		"07090201-0103-0301-0807-060504030201",
		"12345678-1234-5678-90ab-cddeefaabbcc",
		"12345678-1234-5678-1234-567812345678",
		"6ab5b300-538d-1014-9fb5-b0684d007b53",
		"8e275844-178f-44a8-aceb-a7d7e5178c63",
		"890e2d14-cacd-45d1-ae66-bc80e8bfeb0f",
		"dc698397-fa54-4cf2-82c8-b1b5307a6a7f",
	}
}

// SameUUID compares in both byte orders. The first three fields are big-endian before SMBIOS 2.6 and little-endian
// since, and kernels and boards disagree on which applies, so a firmware update may swap them.
func SameUUID(a, b string) bool { return a == b || a == swapUUID(b) }

// swapUUID returns the UUID in the other byte order.
func swapUUID(u string) string {
	if len(u) != 36 {
		return u
	}
	return u[6:8] + u[4:6] + u[2:4] + u[0:2] + "-" + u[11:13] + u[9:11] + "-" + u[16:18] + u[14:16] + u[18:]
}
