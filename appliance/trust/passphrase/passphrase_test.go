package passphrase

import (
	"bytes"
	"errors"
	"testing"

	"filippo.io/age"
)

// cheap returns a file without armor, as age --passphrase writes it, but with a low work factor.
func cheap(t testing.TB, plain string) []byte {
	recipient, err := age.NewScryptRecipient("secret")
	if err != nil {
		t.Fatal(err)
	}
	recipient.SetWorkFactor(1)
	var file bytes.Buffer
	w, err := age.Encrypt(&file, recipient)
	if err != nil {
		t.Fatal(err)
	}
	_, err = w.Write([]byte(plain))
	if err := errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

func TestSurvivesLineEndsOfWindows(t *testing.T) {
	file, err := Encrypt([]byte("key"), "secret")
	if err != nil {
		t.Fatal(err)
	}
	file = bytes.ReplaceAll(append([]byte("\n"), file...), []byte("\n"), []byte("\r\n"))
	if plain, err := Decrypt(file, "secret"); !IsEncrypted(file) || string(plain) != "key" {
		t.Errorf("%q, %v from\n%s", plain, err, file)
	}
}

func TestDistinguishesDamageFromWrongPassphrase(t *testing.T) {
	file := cheap(t, "key")
	if plain, err := Decrypt(file, "secret"); !IsEncrypted(file) || string(plain) != "key" {
		t.Errorf("%q, %v", plain, err)
	}
	if _, err := Decrypt(file, "Secret"); !errors.Is(err, ErrWrong) {
		t.Errorf("with a wrong passphrase: %v", err)
	}
	for size := range len(file) {
		if _, err := Decrypt(file[:size], "secret"); err == nil || errors.Is(err, ErrWrong) {
			t.Errorf("with the first %d bytes: %v", size, err)
		}
	}
}

func FuzzDecrypt(f *testing.F) {
	f.Add(cheap(f, "key"))
	f.Add([]byte("-----BEGIN AGE ENCRYPTED FILE-----\nYWdl\n-----END AGE ENCRYPTED FILE-----\n"))
	f.Fuzz(func(t *testing.T, file []byte) {
		if plain, err := Decrypt(file, "secret"); err == nil && string(plain) != "key" {
			t.Errorf("a changed file contains %q", plain)
		}
	})
}
