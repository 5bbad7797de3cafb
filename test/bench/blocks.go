package main

import (
	"compress/gzip"
	"crypto/sha256"
	"errors"
	"io"
	"os"
	"path/filepath"

	"roost/images"
)

// adaptiveDownload computes the bytes that RAUC's block-hash-index method downloads for the parts in dir/target: a
// digest for each 4 KiB block, and the blocks that dir/base does not have, compressed. RAUC itself is not run, because
// it streams through the kernel's NBD driver. It reads entire squashfs blocks, so this is a lower bound.
func adaptiveDownload(dir string) (int64, error) {
	var total counter
	missing := gzip.NewWriter(&total)
	for _, kind := range []images.Kind{images.KindRoot, images.KindVerity, images.KindUKI} {
		known := map[[sha256.Size]byte]bool{}
		err := errors.Join(
			eachBlock(filepath.Join(dir, "base", string(kind)), func(b []byte) { known[sha256.Sum256(b)] = true }),
			eachBlock(filepath.Join(dir, "target", string(kind)), func(b []byte) {
				sum := sha256.Sum256(b)
				total += sha256.Size
				if !known[sum] {
					known[sum] = true
					_, _ = missing.Write(b) // a counter does not fail
				}
			}))
		if err != nil {
			return 0, err
		}
	}
	err := missing.Close()
	return int64(total), err
}

type counter int64

func (c *counter) Write(p []byte) (int, error) {
	*c += counter(len(p))
	return len(p), nil
}

func eachBlock(file string, use func([]byte)) error {
	data, err := os.Open(file)
	if err != nil {
		return err
	}
	defer data.Close()
	for block := make([]byte, 4096); ; {
		n, err := io.ReadFull(data, block)
		if n > 0 {
			use(block[:n])
		}
		if err == io.EOF || err == io.ErrUnexpectedEOF {
			return nil
		} else if err != nil {
			return err
		}
	}
}
