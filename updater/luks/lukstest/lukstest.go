// Package lukstest reads encrypted state partitions on a computer without a device mapper.
package lukstest

import (
	"context"
	"crypto/aes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"

	"golang.org/x/crypto/xts"

	"roost/updater/luks"
)

func cryptsetup(ctx context.Context, key string, args ...string) error {
	command := exec.CommandContext(ctx, "cryptsetup", append([]string{"--batch-mode", "--key-file=-"}, args...)...)
	command.Stdin = strings.NewReader(key)
	if out, err := command.CombinedOutput(); err != nil {
		return fmt.Errorf("cryptsetup %s: %w: %s", args[0], err, out)
	}
	return nil
}

// Finish completes the conversion of a file, as a host does after a power cut.
func Finish(ctx context.Context, path string) error {
	key, err := luks.Volume{Device: path}.ClearKey()
	return errors.Join(err, cryptsetup(ctx, key, "repair", path),
		cryptsetup(ctx, key, "reencrypt", "--resume-only", "--force-offline-reencrypt", path))
}

// Decrypt replaces a partition in any state of its conversion with its file system, and describes that state. keys
// serve once the clear key is gone.
func Decrypt(ctx context.Context, path string, keys ...string) (state string, err error) {
	v := luks.Volume{Device: path}
	if err := v.UndoBeginning(); err != nil {
		return "", err
	}
	if encrypted, err := v.Encrypted(); !encrypted {
		return "plain", err
	}
	if err := v.CompleteTeardown(ctx); err != nil {
		return "", err
	}
	h, err := v.Header(ctx)
	if err != nil {
		return "", err
	}
	state = fmt.Sprint(h.Percent, "%")
	if h.Converting {
		if err := Finish(ctx, path); err != nil {
			return state, err
		}
	}
	clearKey, _ := v.ClearKey() // the header was just read
	defer os.Remove(path + ".key")
	for _, key := range append(keys, clearKey) {
		err = cryptsetup(ctx, key, "luksDump", "--dump-volume-key", "--volume-key-file="+path+".key", path)
		if err == nil {
			return state, decrypt(path)
		}
	}
	return state, err
}

func decrypt(path string) error {
	key, err := os.ReadFile(path + ".key")
	data, failed := os.ReadFile(path)
	cipher, invalid := xts.NewCipher(aes.NewCipher, key)
	if err := errors.Join(err, failed, invalid); err != nil {
		return err
	}
	data = data[luks.HeaderSize:]
	for n := range len(data) / 512 {
		sector := data[n*512:][:512]
		cipher.Decrypt(sector, sector, uint64(n))
	}
	return os.WriteFile(path, data, 0o600)
}
