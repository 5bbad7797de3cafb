package uki

import (
	"bytes"
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"regexp"
	"slices"
	"strconv"
)

const (
	kernelPCR = 11
	// policyPhase is the only signed boot phase, so the TPM unseals nothing once the initrd has ended.
	policyPhase = "enter-initrd"
)

// stubVersion matches the .sdmagic section.
var stubVersion = regexp.MustCompile(`#### LoaderInfo: systemd-stub v?(\d{1,4})`)

// measuredSections returns those of our sections that a stub measures, in the order of systemd's
// src/fundamental/uki.h. The order in the file does not matter.
func measuredSections(stub []byte) []string {
	names := []string{sectionKernel, sectionOSRelease, sectionCommandLine, sectionInitrd}
	if m := stubVersion.FindSubmatch(stub); m != nil {
		if version, _ := strconv.Atoi(string(m[1])); version < 254 {
			return append(names, sectionPolicyKey)
		}
	}
	return append(names, sectionUname, sectionSBAT, sectionPolicyKey)
}

// predict returns PCR 11 of the SHA-256 bank in policyPhase.
func predict(order []string, sections map[string][]byte) (pcr [sha256.Size]byte) {
	extend := func(data []byte) {
		sum := sha256.Sum256(data)
		pcr = sha256.Sum256(slices.Concat(pcr[:], sum[:]))
	}
	for _, name := range order {
		if len(sections[name]) > 0 {
			extend([]byte(name + "\x00"))
			extend(sections[name])
		}
	}
	extend([]byte(policyPhase))
	return pcr
}

// policyDigest returns the digest of a policy session after TPM2_PolicyPCR (TPM 2.0 Library, part 3, 23.7).
func policyDigest(pcr [sha256.Size]byte) [sha256.Size]byte {
	command := []byte{0, 0, 0x01, 0x7f}
	selection := []byte{0, 0, 0, 1, 0, 0x0b, 3, 0, 1 << (kernelPCR - 8), 0} // one bank, SHA-256, a bitmap of 3 bytes
	values := sha256.Sum256(pcr[:])
	return sha256.Sum256(slices.Concat(make([]byte, sha256.Size), command, selection, values[:]))
}

// PolicyAccepts reports whether the content of .pcrsig has a policy for a value of PCR 11 in the SHA-256 bank. It does
// not verify the signature; the TPM does.
func PolicyAccepts(signed, pcr []byte) bool {
	type policy struct {
		Digest string `json:"pol"`
	}
	var banks map[string][]policy
	if len(pcr) != sha256.Size || json.Unmarshal(signed, &banks) != nil {
		return false
	}
	digest := policyDigest([sha256.Size]byte(pcr))
	return slices.Contains(banks["sha256"], policy{hex.EncodeToString(digest[:])})
}

// keyPadding returns blank lines for the end of .pcrpkey, which mitigate a bug of systemd-stub 257.5 and later for x86.
// If the kernel returns, the stub passes the initrd's size in bytes to FreePages as a number of pages, and the firmware
// frees everything from there up to the next free page. The stub copies .pcrpkey just before it allocates the initrd,
// and frees the copy just after, so a large copy leaves free pages directly above the initrd. That does not help if the
// firmware puts the copy into another gap of its memory map.
func keyPadding(stub []byte) []byte {
	if m := stubVersion.FindSubmatch(stub); m == nil || string(m[1]) != "257" {
		return nil
	}
	return bytes.Repeat([]byte("\n"), 1<<20)
}

// signPolicy adds .pcrpkey and .pcrsig to sections, in the format of systemd-measure(1). Padding follows the key.
func signPolicy(signer crypto.Signer, stub, padding []byte, sections map[string][]byte) error {
	public, ok := signer.Public().(*rsa.PublicKey)
	if !ok {
		return fmt.Errorf("want an RSA key, got %T", signer.Public())
	}
	der, err := x509.MarshalPKIXPublicKey(public)
	if err != nil {
		return err
	}
	sections[sectionPolicyKey] = pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der})
	sections[sectionPolicyKey] = append(sections[sectionPolicyKey], padding...)
	policy := policyDigest(predict(measuredSections(stub), sections))
	sum := sha256.Sum256(policy[:])
	signature, err := signer.Sign(rand.Reader, sum[:], crypto.SHA256)
	if err != nil {
		return err
	}
	fingerprint := sha256.Sum256(x509.MarshalPKCS1PublicKey(public))
	sections[sectionPolicy], err = json.Marshal(map[string][]map[string]any{"sha256": {{
		"pcrs": []int{kernelPCR}, "pkfp": hex.EncodeToString(fingerprint[:]), "pol": hex.EncodeToString(policy[:]),
		"sig": signature,
	}}})
	return err
}
