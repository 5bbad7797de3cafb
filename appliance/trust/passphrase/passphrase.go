// Package passphrase encrypts a key file with a passphrase.
//
// The format is an ASCII-armored age file with an scrypt recipient (https://age-encryption.org/v1). So age --decrypt
// opens it without Roost, and a password manager can hold it.
//
// Rejected: encrypted PEM, which is not authenticated; encrypted PKCS #8, which the standard library does not have.
package passphrase

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"filippo.io/age"
	"filippo.io/age/armor"
)

// ErrWrong means that a passphrase does not open a file.
var ErrWrong = errors.New("the passphrase is wrong")

const (
	binaryHeader = "age-encryption.org/v1\n"
	// maxWorkFactor limits the memory that a file can demand to 1 GiB. age writes 18.
	maxWorkFactor = 20
)

// IsEncrypted reports whether a file is in the format of age, with or without armor.
func IsEncrypted(file []byte) bool {
	return isArmored(file) || bytes.HasPrefix(file, []byte(binaryHeader))
}

func isArmored(file []byte) bool { return bytes.HasPrefix(bytes.TrimSpace(file), []byte(armor.Header)) }

// Encrypt returns the encrypted file. It takes about a second.
func Encrypt(plain []byte, passphrase string) ([]byte, error) {
	recipient, err := age.NewScryptRecipient(passphrase)
	if err != nil {
		return nil, err
	}
	var file bytes.Buffer
	armored := armor.NewWriter(&file)
	encrypted, err := age.Encrypt(armored, recipient)
	if err != nil {
		return nil, err
	}
	if _, err := encrypted.Write(plain); err != nil {
		return nil, err
	}
	if err := encrypted.Close(); err != nil {
		return nil, err
	}
	if err := armored.Close(); err != nil {
		return nil, err
	}
	return file.Bytes(), nil
}

// Decrypt returns the content of an encrypted file, or [ErrWrong].
func Decrypt(file []byte, passphrase string) ([]byte, error) {
	identity, err := age.NewScryptIdentity(passphrase)
	if err != nil {
		return nil, err
	}
	identity.SetMaxWorkFactor(maxWorkFactor)
	var source io.Reader = bytes.NewReader(file)
	if isArmored(file) {
		source = armor.NewReader(source)
	}
	decrypted, err := age.Decrypt(source, identity)
	if _, noMatch := errors.AsType[*age.NoIdentityMatchError](err); noMatch {
		return nil, ErrWrong
	}
	var plain []byte
	if err == nil {
		plain, err = io.ReadAll(decrypted)
	}
	if err != nil {
		return nil, fmt.Errorf("the file is damaged (%v); use another copy", err)
	}
	return plain, nil
}
